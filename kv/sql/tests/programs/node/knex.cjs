// Knex applies two migrations, and at the end takes them back and applies them again.
const assert = require('node:assert/strict');
const { login, main, tryConstraints } = require('./steps.cjs');

const migrations = {
  tables: {
    async up({ schema }) {
      await schema
        .createTable('authors', (table) => {
          table.increments();
          table.string('name', 100).notNullable().unique();
        })
        .createTable('tags', (table) => {
          table.increments();
          table.text('label');
        })
        .createTable('books', (table) => {
          table.increments();
          table.string('name', 50).notNullable().index();
          table.integer('writer_id').unsigned().notNullable().references('authors.id').onDelete('CASCADE');
          table.decimal('price', 8, 2).defaultTo(0).checkBetween([0, 1000]);
          table.enum('state', ['draft', 'sold']).defaultTo('draft');
          table.json('details');
          table.timestamp('created').defaultTo(knex.fn.now());
        })
        .createTable('book_tags', (table) => {
          table.integer('book_id').unsigned().references('books.id').onDelete('CASCADE');
          table.integer('tag_id').unsigned().references('tags.id').onDelete('RESTRICT');
          table.primary(['book_id', 'tag_id']);
        });
    },
    down: ({ schema }) => schema.dropTable('book_tags').dropTable('books').dropTable('tags').dropTable('authors'),
  },
  editors: {
    up: ({ schema }) =>
      schema.alterTable('books', (table) => {
        table.renameColumn('name', 'title');
        // Knex looks up the foreign key of this column, drops it, and adds it again.
        table.renameColumn('writer_id', 'author_id');
        table.integer('editor_id').unsigned().references('authors.id').onDelete('SET NULL');
      }),
    down: ({ schema }) => schema.alterTable('books', (table) => {
      table.dropForeign('editor_id');
      table.dropColumn('editor_id');
    }),
  },
};
const migrationSource = {
  getMigrations: async () => Object.keys(migrations),
  getMigrationName: (name) => name,
  getMigration: async (name) => migrations[name],
};
const knex = require('knex')({ client: 'mysql2', connection: login, migrations: { migrationSource } });
const applied = async () => (await knex.migrate.latest())[1];

main({
  migrate: async () => assert.deepEqual(await applied(), ['tables', 'editors']),
  migrateAgain: async () => assert.deepEqual(await applied(), []),
  async use() {
    assert.equal((await knex('books').columnInfo('title')).maxLength, 50);
    await tryConstraints({
      add: async (table, row) => (await knex(table).insert(row))[0],
      change: async (table, id, values) => knex(table).where({ id }).update(values),
      remove: async (table, id) => knex(table).where({ id }).delete(),
      count: async (table) => (await knex(table).count({ rows: '*' }).first()).rows,
      async booksWithAuthors() {
        const rows = await knex('books').join('authors', 'authors.id', 'author_id').select('books.*', 'name');
        return rows.map((row) => ({ ...row, author: { name: row.name } }));
      },
    });
    await knex.migrate.rollback();
    assert.equal(await knex.schema.hasTable('books'), false);
    await applied();
  },
});
