// Drizzle Kit generates a migration and applies it. Its `push`, which reads the schema back, must then find no change.
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const { writeFileSync } = require('node:fs');
const { eq } = require('drizzle-orm');
const { drizzle } = require('drizzle-orm/mysql2');
const { migrate } = require('drizzle-orm/mysql2/migrator');
const schema = require('./drizzle-schema.js');
const { login, main, tryConstraints } = require('./steps.cjs');

const db = drizzle({ connection: login, schema, mode: 'default', logger: true });
const applyMigrations = () => migrate(db, { migrationsFolder: 'drizzle' });

function kit(...words) {
  const config = { dialect: 'mysql', schema: 'drizzle-schema.js', dbCredentials: login };
  writeFileSync('drizzle.config.json', JSON.stringify(config));
  const output = execFileSync('node_modules/.bin/drizzle-kit', words, { encoding: 'utf8' });
  console.log(output);
  return output;
}

main({
  async migrate() {
    kit('generate');
    await applyMigrations();
  },
  async migrateAgain() {
    await applyMigrations();
    assert.match(kit('push', '--verbose'), /No changes detected/);
  },
  use: () =>
    tryConstraints({
      add: (table, row) =>
        db.transaction(async (inside) => (await inside.insert(schema[table]).values(row))[0].insertId),
      change: async (table, id, values) => db.update(schema[table]).set(values).where(eq(schema[table].id, id)),
      remove: async (table, id) => db.delete(schema[table]).where(eq(schema[table].id, id)),
      count: async (table) => db.$count(schema[table]),
      booksWithAuthors: async () => db.query.books.findMany({ with: { author: true } }),
    }),
});
