-- The statements with which version 0.1.1 wrote the keys and values of 0.1.1.txt.
SET sql_mode = '';
CREATE TABLE p (f FLOAT PRIMARY KEY, at DATETIME NOT NULL, mail VARCHAR(9), twice DOUBLE AS (f * 2), KEY (at), UNIQUE folded ((UPPER(mail))), KEY part (mail(3) DESC));
CREATE TABLE c (id INT PRIMARY KEY, f FLOAT, FOREIGN KEY (f) REFERENCES p (f) ON DELETE CASCADE);
INSERT INTO p (f, at, mail) VALUES (0.1, 0, 'a'), (0.5, '2024-03-05', 'b');
INSERT INTO c VALUES (1, 0.1), (2, 0.5);
