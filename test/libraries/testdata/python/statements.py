"""The statements of the services that use a driver directly."""

# VALUES() is deprecated, so this statement always has a warning.
UPSERT = "INSERT INTO counters VALUES (%s, %s, %s) ON DUPLICATE KEY UPDATE hits = hits + VALUES(hits)"
INSERT_IGNORE = "INSERT IGNORE INTO counters VALUES (%s, %s, %s)"
INSERT_ORDER = "INSERT INTO orders (tenant, customer_id, status) VALUES (%s, %s, 'new')"
INSERT_LINE = "INSERT INTO order_lines (tenant, order_id, product_id, quantity) VALUES (%s, %s, %s, %s)"
TAKE_STOCK = "UPDATE products SET stock = stock - %s WHERE id = %s"
SELECT_HITS = "SELECT hits FROM counters WHERE tenant = %s ORDER BY id"
SELECT_LINES = """SELECT o.status, p.name, l.quantity FROM orders o JOIN order_lines l ON l.order_id = o.id
    JOIN products p ON p.id = l.product_id WHERE o.id = %s ORDER BY p.name"""
