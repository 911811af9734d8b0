-- What MySQL 9.7.4 has written for this since FLUSH BINARY LOGS is in cascades.binlog.
CREATE DATABASE t;
USE t;
CREATE TABLE parent (id INT PRIMARY KEY, v INT);
CREATE TABLE child (id INT PRIMARY KEY, p INT, note VARCHAR(20), FOREIGN KEY (p) REFERENCES parent (id) ON UPDATE CASCADE ON DELETE CASCADE);
CREATE TABLE late (id INT PRIMARY KEY, p INT, note VARCHAR(20), FOREIGN KEY (p) REFERENCES parent (id) ON UPDATE CASCADE ON DELETE CASCADE);
CREATE TRIGGER parent_key BEFORE UPDATE ON parent FOR EACH ROW UPDATE child SET note = 'moves' WHERE p = OLD.id AND id = p;
CREATE TRIGGER child_gone BEFORE DELETE ON child FOR EACH ROW DELETE FROM parent WHERE id = OLD.p;
CREATE TRIGGER late_key BEFORE UPDATE ON late FOR EACH ROW UPDATE parent SET id = id + 1 WHERE id = OLD.p;
FLUSH BINARY LOGS;
INSERT INTO parent VALUES (10, 0), (20, 0), (30, 0), (50, 0), (60, 0), (70, 0);
INSERT INTO child VALUES (1, 10, NULL), (10, 10, NULL), (20, 20, 'twice'), (21, 20, 'once'), (30, NULL, 'alone'), (60, 60, 'alone'), (70, 70, NULL);
INSERT INTO late VALUES (1, 50, 'old');
-- The changes of the child stand before that of its parent.
UPDATE parent SET id = 11 WHERE id = 10;
-- Child 20 is logged as deleted twice, and so is 60, alone in its event.
DELETE FROM child WHERE id IN (20, 30, 60);
-- The same as the first, compressed.
SET binlog_transaction_compression = ON;
UPDATE parent SET id = 71 WHERE id = 70;
SET binlog_transaction_compression = OFF;
-- The log says at last that p is 50. It is 51.
UPDATE late SET note = 'new' WHERE id = 1;
