ALTER TABLE customers ADD credit INT NOT NULL DEFAULT 0;
UPDATE customers SET credit = credit + 10 * id;
