# Writes with the example's run_once. An error ends the program. See ../connecting_test.go.
# EXAMPLE
import itertools
import os
import uuid

for n in itertools.count(1):
    run_once(os.environ["DB_USER"], os.environ["DB_PASSWORD"], str(uuid.uuid4()),
             lambda cursor: cursor.execute("INSERT INTO entries (client, id) VALUES (%s, %s)", [os.environ["CLIENT"], n]))
    print("done", n, flush=True)
    time.sleep(0.1)
