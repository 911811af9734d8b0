-- No program changes the first and the last product by name. They bound the gaps that the others lock.
INSERT INTO customers (id, tenant, name, balance, orders_count) VALUES
  ({tenant}010, {tenant}, 'Ada', 100, 2), ({tenant}020, {tenant}, 'Mei', 50, 1)
;;
INSERT INTO orders (id, tenant, name, customer_id) VALUES
  ({tenant}010, {tenant}, 'first', {tenant}010), ({tenant}020, {tenant}, 'second', {tenant}010), ({tenant}030, {tenant}, 'third', {tenant}020)
;;
INSERT INTO products (id, tenant, name, stock) VALUES
  ({tenant}001, {tenant}, 'armchair', 1), ({tenant}010, {tenant}, 'desk', 5), ({tenant}020, {tenant}, 'lamp', 10),
  ({tenant}030, {tenant}, 'rug', 8), ({tenant}099, {tenant}, 'wardrobe', 1)
