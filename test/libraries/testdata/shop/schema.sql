-- The tables of the programs in Ruby, Go and Node.js. Generated IDs begin above those of seed.sql.
-- Each table has the columns id, tenant, name and version, which are all that the other writers use.
CREATE TABLE customers (
  id BIGINT AUTO_INCREMENT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  name VARCHAR(40) NOT NULL,
  version INT NOT NULL DEFAULT 1,
  balance INT NOT NULL DEFAULT 0,
  orders_count INT NOT NULL DEFAULT 0,
  UNIQUE KEY (tenant, name)
) AUTO_INCREMENT = 1000000000
;;
CREATE TABLE orders (
  id BIGINT AUTO_INCREMENT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  name VARCHAR(40) NOT NULL,
  version INT NOT NULL DEFAULT 1,
  customer_id BIGINT COMMENT 'refers to customers',
  status VARCHAR(20) NOT NULL DEFAULT 'new',
  created_at DATETIME(6) NOT NULL DEFAULT NOW(6) COMMENT 'varies',
  updated_at DATETIME(6) NOT NULL DEFAULT NOW(6) ON UPDATE NOW(6) COMMENT 'varies',
  KEY (tenant),
  FOREIGN KEY (customer_id) REFERENCES customers (id)
) AUTO_INCREMENT = 1000000000
;;
CREATE TABLE products (
  id BIGINT AUTO_INCREMENT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  name VARCHAR(40) NOT NULL,
  version INT NOT NULL DEFAULT 1,
  stock INT NOT NULL DEFAULT 0,
  UNIQUE KEY (tenant, name)
) AUTO_INCREMENT = 1000000000
