// Sequelize creates its tables with `sync`.
const assert = require('node:assert/strict');
const { DataTypes, Sequelize } = require('sequelize');
const { login, main, tryConstraints } = require('./steps.cjs');

const sequelize = new Sequelize({
  ...login,
  username: login.user,
  dialect: 'mysql',
  define: { freezeTableName: true, createdAt: 'created' },
});
const { models } = sequelize;
const required = { allowNull: false };

const authors = sequelize.define(
  'authors',
  { name: { type: DataTypes.STRING(100), ...required } },
  { indexes: [{ unique: true, fields: ['name'] }] },
);
const tags = sequelize.define('tags', { label: DataTypes.TEXT });
const books = sequelize.define(
  'books',
  {
    title: { type: DataTypes.STRING(200), ...required },
    price: { type: DataTypes.DECIMAL(8, 2), defaultValue: 0 },
    state: { type: DataTypes.ENUM('draft', 'sold'), defaultValue: 'draft' },
    in_print: { type: DataTypes.BOOLEAN, defaultValue: true },
    details: DataTypes.JSON,
  },
  { indexes: [{ fields: ['title'] }] },
);
books.belongsTo(authors, { as: 'author', foreignKey: { name: 'author_id', ...required }, onDelete: 'CASCADE' });
books.belongsTo(authors, { as: 'editor', foreignKey: 'editor_id', onDelete: 'SET NULL' });
books.belongsToMany(tags, { through: 'book_tags', foreignKey: 'book_id', otherKey: 'tag_id', onDelete: 'CASCADE' });
tags.belongsToMany(books, { through: 'book_tags', foreignKey: 'tag_id', otherKey: 'book_id', onDelete: 'RESTRICT' });

async function changes() {
  const statements = [];
  await sequelize.sync({ logging: (statement) => statements.push(statement) });
  return statements.filter((statement) => /: (CREATE|ALTER|DROP) /.test(statement));
}

main({
  migrate: async () => assert.notDeepEqual(await changes(), []),
  migrateAgain: async () => assert.deepEqual(await changes(), []),
  async use() {
    // This form defines every column and foreign key anew, whether it has changed or not.
    await sequelize.sync({ alter: true });
    await tryConstraints({
      add: (table, row) =>
        sequelize.transaction(async (transaction) => (await models[table].create(row, { transaction })).id),
      change: (table, id, values) => models[table].update(values, { where: { id } }),
      remove: (table, id) => models[table].destroy({ where: { id } }),
      count: (table) => models[table].count(),
      booksWithAuthors: () => books.findAll({ include: ['author', tags], limit: 10 }),
    });
  },
});
