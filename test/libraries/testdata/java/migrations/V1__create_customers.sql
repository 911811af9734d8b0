-- These two statements cause warnings, which Flyway reads.
DROP TABLE IF EXISTS customers;
CREATE TABLE customers (id INT(11) PRIMARY KEY, name VARCHAR(40) NOT NULL);

INSERT INTO customers VALUES (1, 'Ada'), (2, 'Bo');
