// TypeORM compares its entities with information_schema, and makes up the difference.
const assert = require('node:assert/strict');
const { DataSource, EntitySchema } = require('typeorm');
const { login, main, tryConstraints } = require('./steps.cjs');

const id = { type: 'int', primary: true, generated: true };
const reference = (target, name, onDelete) => ({ type: 'many-to-one', target, joinColumn: { name }, onDelete });
const entities = [
  {
    name: 'authors',
    columns: { id, name: { type: 'varchar', length: 100, unique: true, comment: "as it's printed" } },
  },
  { name: 'tags', columns: { id, label: { type: 'text' } } },
  {
    name: 'books',
    columns: {
      id,
      title: { type: 'varchar', length: 200 },
      author_id: { type: 'int' },
      editor_id: { type: 'int', nullable: true },
      price: { type: 'decimal', precision: 8, scale: 2, default: 0 },
      state: { type: 'enum', enum: ['draft', 'sold'], default: 'draft' },
      in_print: { type: 'boolean', default: true },
      details: { type: 'json', nullable: true },
      created: { type: 'datetime', createDate: true },
      changed: { type: 'datetime', updateDate: true },
    },
    relations: {
      author: reference('authors', 'author_id', 'CASCADE'),
      editor: reference('authors', 'editor_id', 'SET NULL'),
    },
    indices: [{ columns: ['title'] }],
  },
  {
    name: 'book_tags',
    columns: { book_id: { type: 'int', primary: true }, tag_id: { type: 'int', primary: true } },
    relations: { book: reference('books', 'book_id', 'CASCADE'), tag: reference('tags', 'tag_id', 'RESTRICT') },
  },
].map((entity) => new EntitySchema(entity));
const source = new DataSource({ ...login, username: login.user, type: 'mysql', entities, logging: true });

async function synchronize() {
  await source.initialize();
  const { upQueries } = await source.driver.createSchemaBuilder().log();
  await source.synchronize();
  return upQueries.map(({ query }) => query);
}

main({
  migrate: async () => assert.notDeepEqual(await synchronize(), []),
  migrateAgain: async () => assert.deepEqual(await synchronize(), []),
  async use() {
    const { manager } = await source.initialize();
    await tryConstraints({
      add: async (table, row) => (await manager.save(table, row)).id,
      change: (table, id, values) => manager.update(table, id, values),
      remove: (table, id) => manager.delete(table, id),
      count: (table) => manager.count(table),
      booksWithAuthors: () => manager.find('books', { relations: { author: true }, take: 10 }),
    });
  },
});
