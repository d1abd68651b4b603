-- The statements with which version 0.1.0 wrote the keys and values of 0.1.0.txt.
CREATE TABLE docs (j JSON PRIMARY KEY, k JSON, KEY (k));
INSERT INTO docs VALUES ('9', '{"a": 1.5}'), ('100', '1e20'), ('25', '7');
ALTER TABLE docs ADD extra JSON DEFAULT ('[1]');
CREATE TABLE words (w VARCHAR(9) PRIMARY KEY, b VARCHAR(9) COLLATE utf8mb4_bin, e ENUM('Ja', 'Nö'), s SET('X', 'y'), UNIQUE (b), KEY (e), KEY (s));
INSERT INTO words VALUES ('мой', 'a', 'Ja', 'X'), ('Straße', 'a ', 'Nö', 'X,y'), ('strasse', 'A', 'Nö', ''), ('Élan', 'b', 'Ja', 'y');
CREATE TABLE users (id INT AUTO_INCREMENT PRIMARY KEY, mail VARCHAR(9), secret VARCHAR(9), at TIMESTAMP DEFAULT '2024-03-05T14:30:00Z', f FLOAT(5,2), CHECK (mail <> 'x' COLLATE latin1_bin));
INSERT INTO users (mail, secret, at) VALUES ('m', 's', '1960-01-01');
CREATE VIEW everything AS SELECT * FROM users;
CREATE VIEW swapped (secret, mail) AS SELECT * FROM (SELECT mail, secret FROM users) d;
CREATE TABLE days (d DATE PRIMARY KEY, CHECK (d > '0000-00-00'));
INSERT INTO days VALUES ('2024-03-05');
