# Holds sessions from the example's connect. See ../../connecting_test.go.
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from example import connect


def open_session():
    db = connect(os.environ["DB_USER"], os.environ["DB_PASSWORD"])
    cursor = db.cursor()
    cursor.execute("SET @mine = 7")
    cursor.execute("INSERT INTO entries (account) VALUES (CURRENT_USER()), (CURRENT_USER())")
    db.commit()
    return db


def check(db):
    try:
        cursor = db.cursor()
        cursor.execute("SELECT @mine")
        return "kept" if cursor.fetchall()[0][0] == 7 else "lost"
    except Exception:
        return "failed"


sessions = [open_session() for _ in range(int(os.environ["SESSIONS"]))]
print("open", flush=True)
sys.stdin.read()
for db in sessions:
    # Python reports the error of a broken TLS connection for the thread's other connections too (CPython issue 148594).
    with ThreadPoolExecutor() as thread:
        print(thread.submit(check, db).result())
