-- The rows 0 and 999, and the schedulers a and z, keep a tenant's gap locks away from the other tenants.
INSERT INTO customers (id, tenant, balance) VALUES
  ({tenant}000, {tenant}, 0), ({tenant}001, {tenant}, 100), ({tenant}002, {tenant}, 200), ({tenant}999, {tenant}, 0)
;;
INSERT INTO products (id, tenant, name, stock) VALUES
  ({tenant}000, {tenant}, 'first', 0), ({tenant}001, {tenant}, 'bolt', 10), ({tenant}002, {tenant}, 'nut', 20),
  ({tenant}003, {tenant}, 'screw', 30), ({tenant}004, {tenant}, 'washer', 40), ({tenant}005, {tenant}, 'rivet', 50),
  ({tenant}999, {tenant}, 'last', 0)
;;
INSERT INTO payments (id, tenant, amount) VALUES
  ({tenant}000, {tenant}, 0), ({tenant}001, {tenant}, 10), ({tenant}002, {tenant}, 20), ({tenant}003, {tenant}, 30),
  ({tenant}999, {tenant}, 0)
;;
INSERT INTO card_payments (id, tenant, card_state) VALUES
  ({tenant}000, {tenant}, 'first'), ({tenant}001, {tenant}, 'open'), ({tenant}002, {tenant}, 'open'),
  ({tenant}003, {tenant}, 'declined'), ({tenant}999, {tenant}, 'last')
;;
INSERT INTO QRTZ_LOCKS (sched_name, lock_name) VALUES ('{tenant}:main', 'TRIGGER_ACCESS')
;;
INSERT INTO QRTZ_JOB_DETAILS (sched_name, job_name, job_group) VALUES ('{tenant}:a', '', ''), ('{tenant}:z', '', '')
;;
INSERT INTO QRTZ_TRIGGERS (sched_name, trigger_name, trigger_group, job_name, job_group) VALUES
  ('{tenant}:a', '', '', '', ''), ('{tenant}:z', '', '', '', '')
;;
INSERT INTO QRTZ_FIRED_TRIGGERS (sched_name, entry_id) VALUES ('{tenant}:a', ''), ('{tenant}:z', '')
