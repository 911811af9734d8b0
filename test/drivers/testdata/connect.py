# Writes on a connection from the example's connect, and replaces it after an error. See ../connecting_test.go.
# EXAMPLE
import itertools
import os
import time

db = None
for n in itertools.count(1):
    try:
        db = db or connect(os.environ["DB_USER"], os.environ["DB_PASSWORD"])
        db.cursor().execute("INSERT INTO entries (client, id) VALUES (%s, %s)", [os.environ["CLIENT"], n])
        db.commit()
        print("done", n, flush=True)
    except Exception as error:
        db = None
        print("failed", n, 0, repr(error), flush=True)
    time.sleep(0.1)
