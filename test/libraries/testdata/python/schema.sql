-- Generated IDs begin above those of seed.sql.
CREATE TABLE customers (
  id BIGINT AUTO_INCREMENT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  name VARCHAR(40) NOT NULL,
  city VARCHAR(40) NOT NULL,
  balance DECIMAL(10, 2) NOT NULL DEFAULT 0,
  UNIQUE KEY (tenant, name)
) AUTO_INCREMENT = 1000000000
;;
CREATE TABLE products (
  id BIGINT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  name VARCHAR(40) NOT NULL,
  price DECIMAL(10, 2) NOT NULL,
  stock INT NOT NULL,
  KEY (tenant)
)
;;
CREATE TABLE orders (
  id BIGINT AUTO_INCREMENT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  customer_id BIGINT NOT NULL COMMENT 'varies',
  status VARCHAR(20) NOT NULL,
  details JSON,
  created DATETIME(6) NOT NULL DEFAULT NOW(6) COMMENT 'varies',
  KEY (tenant),
  FOREIGN KEY (customer_id) REFERENCES customers (id)
) AUTO_INCREMENT = 1000000000
;;
CREATE TABLE order_lines (
  id BIGINT AUTO_INCREMENT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  order_id BIGINT NOT NULL COMMENT 'varies',
  product_id BIGINT NOT NULL COMMENT 'varies',
  quantity INT NOT NULL,
  KEY (tenant),
  FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE,
  FOREIGN KEY (product_id) REFERENCES products (id)
) AUTO_INCREMENT = 1000000000
;;
CREATE TABLE counters (
  id BIGINT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  hits INT NOT NULL,
  KEY (tenant)
)
;;
CREATE PROCEDURE deposit (IN customer BIGINT, IN amount DECIMAL(10, 2))
  UPDATE customers SET balance = balance + amount WHERE id = customer
;;
CREATE PROCEDURE reserve (IN product BIGINT, IN quantity INT, OUT remaining INT)
BEGIN
  UPDATE products SET stock = stock - quantity WHERE id = product;
  SELECT stock INTO remaining FROM products WHERE id = product;
  SELECT name, price FROM products WHERE id = product;
END
