"""Reads the binary log with python-mysql-replication. See the package's doc.go."""

import json
import os
import pathlib
import sys
import threading
import time

import pymysql
from pymysqlreplication import BinLogStreamReader
from pymysqlreplication.event import GtidEvent, XidEvent
from pymysqlreplication.gtid import Gtid, GtidSet
from pymysqlreplication.row_event import DeleteRowsEvent, UpdateRowsEvent, WriteRowsEvent

ENV = os.environ
SERVER = {"host": ENV["DB_HOST"], "port": int(ENV["DB_PORT"]), "user": ENV["DB_USER"], "password": "..."}  # as in the manual
POSITION = pathlib.Path("position")
REFUSED = 1236

# The keys of the images before and after a change.
IMAGES = {
    WriteRowsEvent: {"after": "values"},
    DeleteRowsEvent: {"before": "values"},
    UpdateRowsEvent: {"before": "before_values", "after": "after_values"},
}


def load_position():
    if POSITION.exists():
        return json.loads(POSITION.read_text())
    if "START_GTIDS" in ENV:
        return {"auto_position": ENV["START_GTIDS"]}
    return {"log_file": ENV["START_FILE"], "log_pos": int(ENV["START_POSITION"])}


def store_position(**position):
    following = POSITION.with_suffix(".next")
    following.write_text(json.dumps(position))
    following.replace(POSITION)


def without_reconnection():
    """Returns a function that opens only the two connections of one stream.

    The library would reconnect with its first GTID set, or in the middle of a transaction.
    """
    opened = []

    def connect(**settings):
        if len(opened) == 2:
            raise pymysql.InterfaceError(0, "the connection is lost")
        opened.append(pymysql.connect(**settings))
        return opened[-1]

    return connect


def text(column, value):
    if column.startswith("json"):
        return json.dumps(decoded(value))
    if isinstance(value, bytes):
        return value.hex()
    if column.startswith("bit"):
        return str(int(value, 2))
    if isinstance(value, set):
        return ",".join(sorted(value))
    return str(value)


def decoded(document):
    """The library returns the strings of a JSON document as bytes."""
    if isinstance(document, dict):
        return {decoded(key): decoded(value) for key, value in document.items()}
    if isinstance(document, list):
        return [decoded(value) for value in document]
    return document.decode() if isinstance(document, bytes) else document


def deliver(stream, event):
    rows = event.rows  # decodes the rows of every database
    if event.schema != "shop":
        return
    for row in rows:
        payload = {"source": {"db": event.schema, "table": event.table, "file": stream.log_file, "pos": stream.log_pos}}
        for image, key in IMAGES[type(event)].items():
            payload[image] = {column: text(column, value) for column, value in row[key].items() if value is not None}
        print(json.dumps({"payload": payload}), flush=True)


def follow():
    """Reads from the end of the last complete transaction, until the stream ends."""
    start = load_position()
    executed = GtidSet(start.get("auto_position"))
    stream = BinLogStreamReader(dict(SERVER), server_id=5420, blocking=True, resume_stream=True,
                                pymysql_wrapper=without_reconnection(), **start)
    try:
        for event in stream:
            if type(event) in IMAGES:
                deliver(stream, event)
            elif isinstance(event, GtidEvent):
                executed += Gtid(event.gtid)
            elif isinstance(event, XidEvent) and "auto_position" in start:
                store_position(auto_position=str(executed))
            elif isinstance(event, XidEvent):
                store_position(log_file=stream.log_file, log_pos=stream.log_pos)
    finally:
        stream.close()


def exit_at_end_of_input():
    while os.read(0, 1):
        pass
    os._exit(0)


threading.Thread(target=exit_at_end_of_input, daemon=True).start()
while True:
    try:
        follow()
    except pymysql.Error as error:
        if error.args[0] == REFUSED:
            raise
        print("reconnecting after", error, file=sys.stderr, flush=True)
    time.sleep(1)
