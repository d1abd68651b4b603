// The tables that drizzle.cjs migrates to.
const { relations } = require('drizzle-orm');
const sql = require('drizzle-orm/mysql-core');

const id = () => sql.int().autoincrement().primaryKey();
const reference = (table, onDelete) => sql.int().references(() => table.id, { onDelete });

const authors = sql.mysqlTable('authors', { id: id(), name: sql.varchar({ length: 100 }).notNull().unique() });
const tags = sql.mysqlTable('tags', { id: id(), label: sql.text() });
const books = sql.mysqlTable(
  'books',
  {
    id: id(),
    title: sql.varchar({ length: 200 }).notNull(),
    author_id: reference(authors, 'cascade').notNull(),
    editor_id: reference(authors, 'set null'),
    price: sql.decimal({ precision: 8, scale: 2 }).default('0.00'),
    state: sql.mysqlEnum(['draft', 'sold']).default('draft'),
    details: sql.json(),
    created: sql.timestamp().defaultNow(),
  },
  (table) => [sql.index('by_title').on(table.title)],
);
// With a primary key of two columns, `push` finds a change on MySQL too.
const book_tags = sql.mysqlTable(
  'book_tags',
  { id: id(), book_id: reference(books, 'cascade').notNull(), tag_id: reference(tags, 'restrict').notNull() },
  (table) => [sql.unique('once').on(table.book_id, table.tag_id)],
);
const booksRelations = relations(books, ({ one }) => ({
  author: one(authors, { fields: [books.author_id], references: [authors.id] }),
}));

module.exports = { authors, tags, books, book_tags, booksRelations };
