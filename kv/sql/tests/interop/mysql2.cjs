// The driver mysql2, in the text and the binary protocol. The argument is its options as JSON.
const assert = require("node:assert/strict");
const mysql = require("mysql2/promise");

async function main() {
  const db = await mysql.createConnection({ ...JSON.parse(process.argv[2]), multipleStatements: true });
  await db.query("CREATE TABLE js (id INT PRIMARY KEY, price DECIMAL(6,2), at DATETIME(3), data BLOB, doc JSON)");
  const row = { id: 7, price: "1.50", at: new Date(1e12 + 5), data: Buffer.from([0, 255]), doc: { a: [1] } };
  await db.execute("INSERT INTO js VALUES (?, ?, ?, ?, ?)", Object.values(row));
  for (const method of ["query", "execute"]) {
    assert.deepEqual((await db[method]("SELECT * FROM js WHERE id = ? LIMIT ?", [7, 1]))[0], [row]);
    await assert.rejects(db[method]("INSERT INTO js (id) VALUES (?)", [7]), { code: "ER_DUP_ENTRY" });
  }
  const [[updated, counted]] = await db.query("UPDATE js SET price = 1.5; SELECT COUNT(*) n FROM js");
  assert.deepEqual([updated.affectedRows, updated.changedRows, counted], [1, 0, [{ n: 1 }]]);
  await db.changeUser({ user: "root" });
  await db.end();
}

main();
