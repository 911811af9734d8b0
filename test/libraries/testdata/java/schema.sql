CREATE TABLE customers (
  id INT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  balance INT NOT NULL,
  version INT NOT NULL DEFAULT 0
)
;;
CREATE TABLE products (
  id INT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  name VARCHAR(40) NOT NULL,
  stock INT NOT NULL
)
;;
CREATE TABLE orders (
  id BIGINT AUTO_INCREMENT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  note VARCHAR(40) NOT NULL,
  created DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6) COMMENT 'varies'
)
;;
CREATE TABLE order_lines (
  id INT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  order_id BIGINT NOT NULL COMMENT 'varies',
  quantity INT NOT NULL,
  FOREIGN KEY (order_id) REFERENCES orders (id)
)
;;
CREATE TABLE documents (
  id INT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  body MEDIUMTEXT NOT NULL,
  scan MEDIUMBLOB
)
;;
CREATE TABLE payments (
  id INT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  amount INT NOT NULL
)
;;
CREATE TABLE card_payments (
  id INT PRIMARY KEY COMMENT 'varies',
  tenant INT NOT NULL,
  card_state VARCHAR(10) NOT NULL,
  FOREIGN KEY (id) REFERENCES payments (id)
)
;;
CREATE PROCEDURE withdraw(IN customer INT, IN amount INT, OUT remainder INT)
BEGIN
  UPDATE customers SET balance = balance - amount WHERE id = customer;
  SELECT balance INTO remainder FROM customers WHERE id = customer;
END
;;
CREATE PROCEDURE restock(IN product INT, INOUT quantity INT)
BEGIN
  UPDATE products SET stock = stock + quantity WHERE id = product;
  SELECT stock INTO quantity FROM products WHERE id = product;
END
;;
-- The tables that Quartz needs for simple triggers. A scheduler's name begins with its tenant.
CREATE TABLE QRTZ_LOCKS (
  sched_name VARCHAR(40) COMMENT 'varies',
  tenant INT AS (SUBSTRING_INDEX(sched_name, ':', 1)),
  lock_name VARCHAR(40),
  PRIMARY KEY (sched_name, lock_name)
)
;;
CREATE TABLE QRTZ_PAUSED_TRIGGER_GRPS (
  sched_name VARCHAR(40) COMMENT 'varies',
  tenant INT AS (SUBSTRING_INDEX(sched_name, ':', 1)),
  trigger_group VARCHAR(40),
  PRIMARY KEY (sched_name, trigger_group)
)
;;
CREATE TABLE QRTZ_JOB_DETAILS (
  sched_name VARCHAR(40) COMMENT 'varies',
  tenant INT AS (SUBSTRING_INDEX(sched_name, ':', 1)),
  job_name VARCHAR(40), job_group VARCHAR(40), job_class_name VARCHAR(80), job_data BLOB, description VARCHAR(80),
  is_durable CHAR(1), is_nonconcurrent CHAR(1), is_update_data CHAR(1), requests_recovery CHAR(1),
  PRIMARY KEY (sched_name, job_name, job_group)
)
;;
CREATE TABLE QRTZ_TRIGGERS (
  sched_name VARCHAR(40) COMMENT 'varies',
  tenant INT AS (SUBSTRING_INDEX(sched_name, ':', 1)),
  trigger_name VARCHAR(40), trigger_group VARCHAR(40), trigger_type VARCHAR(10), trigger_state VARCHAR(20),
  job_name VARCHAR(40), job_group VARCHAR(40), job_data BLOB, description VARCHAR(80),
  start_time BIGINT, end_time BIGINT, prev_fire_time BIGINT, next_fire_time BIGINT,
  priority INT, misfire_instr INT, calendar_name VARCHAR(40),
  PRIMARY KEY (sched_name, trigger_name, trigger_group),
  FOREIGN KEY (sched_name, job_name, job_group) REFERENCES QRTZ_JOB_DETAILS (sched_name, job_name, job_group)
)
;;
CREATE TABLE QRTZ_SIMPLE_TRIGGERS (
  sched_name VARCHAR(40) COMMENT 'varies',
  tenant INT AS (SUBSTRING_INDEX(sched_name, ':', 1)),
  trigger_name VARCHAR(40), trigger_group VARCHAR(40),
  repeat_count BIGINT, repeat_interval BIGINT, times_triggered BIGINT,
  PRIMARY KEY (sched_name, trigger_name, trigger_group),
  FOREIGN KEY (sched_name, trigger_name, trigger_group) REFERENCES QRTZ_TRIGGERS (sched_name, trigger_name, trigger_group)
)
;;
CREATE TABLE QRTZ_FIRED_TRIGGERS (
  sched_name VARCHAR(40) COMMENT 'varies',
  tenant INT AS (SUBSTRING_INDEX(sched_name, ':', 1)),
  entry_id VARCHAR(80) COMMENT 'varies',
  fired_time BIGINT COMMENT 'varies',
  sched_time BIGINT, instance_name VARCHAR(40), state VARCHAR(20), priority INT,
  trigger_name VARCHAR(40), trigger_group VARCHAR(40), job_name VARCHAR(40), job_group VARCHAR(40),
  is_nonconcurrent CHAR(1), requests_recovery CHAR(1),
  PRIMARY KEY (sched_name, entry_id)
)
