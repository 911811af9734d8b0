-- Programs change the rows 10, 20 and 30, and insert between them. The first and the last order bound the gaps that
-- the deletion of the second one locks.
INSERT INTO customers (id, tenant, name, city, balance) VALUES
  ({tenant}010, {tenant}, 'Ada', 'Oslo', 100), ({tenant}020, {tenant}, 'Mei', 'Lima', 50), ({tenant}030, {tenant}, 'Zoe', 'Oslo', 0)
;;
INSERT INTO products VALUES
  ({tenant}010, {tenant}, 'lamp', 20, 10), ({tenant}020, {tenant}, 'desk', 150, 5), ({tenant}030, {tenant}, 'chair', 45.5, 8)
;;
INSERT INTO orders (id, tenant, customer_id, status) VALUES
  ({tenant}010, {tenant}, {tenant}010, 'new'), ({tenant}020, {tenant}, {tenant}020, 'new'), ({tenant}030, {tenant}, {tenant}030, 'paid')
;;
INSERT INTO order_lines VALUES
  ({tenant}010, {tenant}, {tenant}010, {tenant}010, 2), ({tenant}011, {tenant}, {tenant}010, {tenant}030, 4),
  ({tenant}020, {tenant}, {tenant}020, {tenant}020, 1), ({tenant}030, {tenant}, {tenant}030, {tenant}030, 3)
;;
INSERT INTO counters VALUES ({tenant}010, {tenant}, 1), ({tenant}020, {tenant}, 2), ({tenant}030, {tenant}, 3)
