"""Runs statements with PyMySQL; see Driver in drivers.go."""
import sys

import pymysql
from pymysql.constants import CLIENT


def describe(cursor):
    if cursor.description is None:
        return f"ok {cursor.rowcount}"
    return f"columns {[column[:2] for column in cursor.description]!a} {cursor.fetchall()}"


db = pymysql.connect(host="127.0.0.1", port=int(sys.argv[1]), user="root", database="test", autocommit=True,
                     client_flag=CLIENT.MULTI_STATEMENTS, conv={}, use_unicode=False)
db.encoding = "latin1"  # statements change the character set, and latin1 can decode any column name
for sql in sys.stdin.buffer.read().split(b"\0"):
    out = []
    try:
        cursor = db.cursor()
        cursor.execute(sql)
        out.append(describe(cursor))
        while cursor.nextset():
            out.append(describe(cursor))
    except pymysql.MySQLError as e:
        out.append(f"error {e.args[0]} {str(e).partition('phxsql')[2]}")
    print("; ".join(out))
