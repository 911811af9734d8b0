"""aiomysql, which sends SHOW WARNINGS inside execute() if a response has warnings."""

import asyncio
import contextlib
import functools

import aiomysql

import statements
from service import program


def service(**options):
    """Returns a decorator for an asynchronous generator, which gets the run and a cursor from a pool with the options."""

    async def collect(function, run):
        async with aiomysql.create_pool(maxsize=1, db=run.database, **run.arguments(), **options) as pool:
            async with pool.acquire() as connection, connection.cursor() as cursor:
                return [seen async for seen in function(run, cursor)]

    def add(function):
        @program("service/aiomysql/default", contextlib.nullcontext)
        @functools.wraps(function)
        def wait(run, _):
            return asyncio.run(collect(function, run))

    return add


@service(autocommit=True)
async def autocommit_upsert(run, cursor):
    yield await cursor.execute(statements.UPSERT, (run.second, run.tenant, 1))


@service()
async def upserts(run, cursor):
    for key in run.second, run.unused:
        yield await cursor.execute(statements.UPSERT, (key, run.tenant, 1))
    await cursor.execute(statements.SELECT_HITS, (run.tenant,))
    yield await cursor.fetchall()
    await cursor.connection.commit()


@service(autocommit=True)
async def insert_ignore(run, cursor):
    await cursor.connection.begin()
    yield await cursor.execute(statements.INSERT_IGNORE, (run.second, run.tenant, 1))
    yield await cursor.execute(statements.TAKE_STOCK, (1, run.first))
    await cursor.connection.commit()


@service()
async def callproc(run, cursor):
    await cursor.callproc("deposit", (run.first, 25))
    await cursor.callproc("reserve", (run.first, 3, 0))
    yield await cursor.fetchall()
    await cursor.execute("SELECT @_reserve_2")
    yield await cursor.fetchall()
    await cursor.connection.commit()


@service(autocommit=True)
async def autocommit_callproc(run, cursor):
    await cursor.callproc("deposit", (run.first, 25))
    yield cursor.rowcount


@service()
async def executemany(run, cursor):
    await cursor.execute(statements.INSERT_ORDER, (run.tenant, run.first))
    order = cursor.lastrowid
    quantities = {run.first: 1, run.second: 2, run.third: 3}
    yield await cursor.executemany(statements.INSERT_LINE, [(run.tenant, order, key, n) for key, n in quantities.items()])
    yield await cursor.executemany(statements.TAKE_STOCK, [(n, key) for key, n in quantities.items()])
    await cursor.execute(statements.SELECT_LINES, (order,))
    yield await cursor.fetchall()
    await cursor.connection.commit()
