// What the scripts share: the login, the choice of a step, and the trial of the constraints.
const assert = require('node:assert/strict');

const login = { host: '127.0.0.1', port: Number(process.env.PORT), user: 'root', database: process.env.DATABASE };

// Runs the step that the command line names.
function main(steps) {
  steps[process.argv[2]]().then(
    () => process.exit(0),
    (error) => {
      console.error(error);
      console.error(`Error: ${(error.cause ?? error).message.replace(/\s+/g, ' ').slice(-250)}`);
      process.exit(1);
    },
  );
}

// Each library wraps the driver's error in its own way.
function refused(work, number) {
  return assert.rejects(work, (error) => (error.parent ?? error.cause ?? error).errno === number);
}

// `store` does each operation with the library under test. `add` returns the id of the new row.
async function tryConstraints(store) {
  const author = await store.add('authors', { name: 'Zoë 🌊' });
  const editor = await store.add('authors', { name: 'Bo' });
  const tag = await store.add('tags', { label: 'sea' });
  const details = { pages: 9 };
  const book = await store.add('books', { title: 'Tides', author_id: author, editor_id: editor, details });
  await store.add('book_tags', { book_id: book, tag_id: tag });
  await refused(store.add('authors', { name: 'Bo' }), 1062);
  await refused(store.add('books', { title: 'Orphan', author_id: editor + 1000 }), 1452);
  await refused(store.change('books', book, { editor_id: editor + 1000 }), 1452);
  await refused(store.remove('tags', tag), 1451);

  await store.change('books', book, { price: '12.25' });
  await store.remove('authors', editor);
  const [found, ...others] = await store.booksWithAuthors();
  assert.deepEqual(
    [found.author.name, found.editor_id, found.price, found.state, found.details, others],
    ['Zoë 🌊', null, '12.25', 'draft', details, []],
  );
  assert.ok(found.created instanceof Date);
  await store.remove('authors', author);
  assert.deepEqual(await Promise.all(['books', 'book_tags', 'tags'].map(store.count)), [0, 0, 1]);
}

module.exports = { login, main, tryConstraints };
