-- The database that is dumped. MySQL and MariaDB each load this file, and give it their own defaults.
CREATE TABLE writers (
  id INT UNSIGNED AUTO_INCREMENT PRIMARY KEY,
  name VARCHAR(100) NOT NULL UNIQUE COMMENT 'as it''s printed',
  mentor_id INT UNSIGNED,
  portrait BLOB,
  CONSTRAINT mentor FOREIGN KEY (mentor_id) REFERENCES writers (id) ON DELETE SET NULL ON UPDATE RESTRICT
) COMMENT 'sorts after the table that refers to it';
CREATE TABLE books (
  writer_id INT UNSIGNED NOT NULL,
  number SMALLINT NOT NULL,
  title VARCHAR(200) NOT NULL DEFAULT 'it''s a \\ draft',
  price DECIMAL(8, 2) NOT NULL DEFAULT 0,
  -- Only for MySQL, which refuses the values that MariaDB dumps for a generated column.
  /*!80000 doubled DECIMAL(9, 2) AS (price * 2) STORED, */
  weight DOUBLE,
  state ENUM('draft', 'sold') NOT NULL DEFAULT 'draft',
  formats SET('paper', 'audio'),
  flags BIT(4),
  details JSON,
  published DATETIME(6),
  changed TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP,
  PRIMARY KEY (writer_id, number),
  KEY by_title (title(20)),
  CONSTRAINT priced CHECK (price >= 0),
  CONSTRAINT writer FOREIGN KEY (writer_id) REFERENCES writers (id) ON DELETE CASCADE ON UPDATE CASCADE
);
CREATE TABLE loans (
  id BIGINT AUTO_INCREMENT PRIMARY KEY,
  writer_id INT UNSIGNED NOT NULL,
  number SMALLINT NOT NULL,
  due DATE,
  CONSTRAINT book FOREIGN KEY (writer_id, number) REFERENCES books (writer_id, number)
    ON DELETE RESTRICT ON UPDATE CASCADE
);
CREATE VIEW totals AS
  SELECT name, COUNT(number) AS books, SUM(price) AS price FROM writers LEFT JOIN books ON writer_id = id GROUP BY name;
CREATE ALGORITHM = MERGE SQL SECURITY INVOKER VIEW sold AS SELECT title, price FROM books WHERE state = 'sold';
CREATE VIEW active AS SELECT name FROM totals WHERE books > 0;

INSERT INTO writers VALUES (3, 'Zoë 🌊', NULL, x'00ff275c0a1a'), (1, 'O''Brien', 3, ''), (2, 'Мой', 1, NULL);
INSERT INTO books (writer_id, number, title, price, weight, state, formats, flags, details, published) VALUES
  (1, 1, 'Two\nlines; "quoted"', 9.5, 1e-7, 'sold', 'paper,audio', b'1010', '{"a": [1, "é\\n"]}',
    '2024-02-29 23:59:59.000001'),
  (1, 2, DEFAULT, 0, NULL, 'draft', '', NULL, NULL, NULL),
  (3, 1, 'Tides', 120, 0.1, 'sold', 'audio', b'0', 'null', '1000-01-01 00:00:00');
INSERT INTO loans VALUES (7, 3, 1, '2025-01-31');
