"""MySQL Connector/Python with its C extension, which uses TLS by default."""

import contextlib
import functools

import mysql.connector

import statements
from service import program


def connect(run, **options):
    # With use_pure=False, a missing C extension is an error.
    return mysql.connector.connect(use_pure=False, database=run.database, **run.arguments(), **options)


def service(**options):
    return program("service/connector-python/default", functools.partial(connect, **options))


@service(get_warnings=True, autocommit=True)
def autocommit_warnings(run, connection):
    with connection.cursor() as cursor:
        cursor.execute(statements.UPSERT, (run.second, run.tenant, 1))
        yield cursor.rowcount, bool(cursor.warnings)  # a change of master may replace the warnings with one of its own


@service(get_warnings=True)
def warnings(run, connection):
    with connection.cursor() as cursor:
        for statement in statements.INSERT_IGNORE, statements.UPSERT:
            cursor.execute(statement, (run.second, run.tenant, 1))
            yield cursor.rowcount, bool(cursor.warnings)
    connection.commit()


def reserve(run, connection):
    with connection.cursor() as cursor:
        _, _, remaining = cursor.callproc("reserve", (run.first, 3, 0))
        return remaining, [result.fetchall() for result in cursor.stored_results()]


@service()
def callproc(run, connection):
    yield reserve(run, connection)
    yield reserve(run, connection)
    connection.commit()


@service(autocommit=True)
def autocommit_callproc(run, connection):
    yield reserve(run, connection)


@service(autocommit=True)
def autocommit_callproc_in(run, connection):
    with connection.cursor() as cursor:
        _, amount = cursor.callproc("deposit", (run.first, 25))
        yield amount


@service()
def prepared(run, connection):
    with connection.cursor(prepared=True) as cursor:
        cursor.execute(statements.INSERT_ORDER, (run.tenant, run.first))
        order = cursor.lastrowid
        cursor.executemany(statements.INSERT_LINE, [(run.tenant, order, run.first, 1), (run.tenant, order, run.second, 2)])
        cursor.execute(statements.SELECT_LINES, (order,))
        yield cursor.fetchall()
    connection.commit()


@service()
def query_attributes(run, connection):
    connection.start_transaction(isolation_level="READ COMMITTED")
    with connection.cursor() as cursor:
        cursor.add_attribute("request", "checkout")
        cursor.execute(statements.TAKE_STOCK, (1, run.first))
        yield cursor.rowcount
    connection.commit()


@program("service/connector-python/default", contextlib.nullcontext)
def pool_reset(run, _):
    """The pool resets the session when it gets the connection back. Its process closes the connection."""
    for key in run.first, run.second:
        with connect(run, pool_name="shop", pool_size=1) as connection, connection.cursor() as cursor:
            cursor.execute(statements.TAKE_STOCK, (1, key))
            yield cursor.rowcount
            connection.commit()
