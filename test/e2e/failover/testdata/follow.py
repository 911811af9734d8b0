"""Follows a database with python-mysql-replication until the connection fails.

The arguments, the environment and the output are those of the program in test/canal.
"""

import itertools
import os
import sys

import pymysql
from pymysqlreplication import BinLogStreamReader
from pymysqlreplication.event import GtidEvent, XidEvent
from pymysqlreplication.gtid import Gtid, GtidSet
from pymysqlreplication.row_event import DeleteRowsEvent, UpdateRowsEvent, WriteRowsEvent

# The sign and the key of each image in a row of an event.
IMAGES = {
    WriteRowsEvent: [("+", "values")],
    DeleteRowsEvent: [("-", "values")],
    UpdateRowsEvent: [("-", "before_values"), ("+", "after_values")],
}

connections = itertools.count(1)


def connect_once(**settings):
    """Opens the library's two connections. A reconnection would repeat what follows the first GTID set."""
    if next(connections) > 2:
        sys.exit("the connection is lost")
    return pymysql.connect(**settings)


def follow(database, position):
    host, port = os.environ["DB_ADDR"].split(":")
    server = {"host": host, "port": int(port), "user": os.environ["DB_USER"], "password": os.environ["DB_PASSWORD"]}
    file, by_offset, offset = position.partition("@")
    start = {"log_file": file, "log_pos": int(offset)} if by_offset else {"auto_position": position}
    executed = GtidSet(None if by_offset else position)
    stream = BinLogStreamReader(server, server_id=os.getpid(), blocking=True, resume_stream=True, only_schemas=[database],
                                verify_checksum=True, pymysql_wrapper=connect_once, **start)
    for event in stream:
        if isinstance(event, GtidEvent):
            executed += Gtid(event.gtid)
        elif isinstance(event, XidEvent):
            print("=", f"{stream.log_file}@{stream.log_pos}" if by_offset else executed, flush=True)
        elif type(event) in IMAGES:
            for row, (sign, image) in itertools.product(event.rows, IMAGES[type(event)]):
                print(sign, event.table, *row[image].values())


try:
    follow(*sys.argv[1:])
except pymysql.Error as error:
    sys.exit(f"ERROR {error.args[0]}: {error}")
except Exception as error:
    sys.exit(f"cannot decode an event: {error!r}")
