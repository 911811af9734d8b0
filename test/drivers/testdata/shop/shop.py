# The shop with SQLAlchemy or Django, as the argument says. See ../../shop_test.go.
import itertools
import os
import random
import sys
import threading
import time

env = os.environ
addresses = [address.split(":") for address in env["ADDRESSES"].split(",")]


def report(*words):
    os.write(1, (" ".join(map(str, words)).replace("\n", " ") + "\n").encode())


def run_statements(execute, n):
    for statement in env["STATEMENTS"].split(";"):
        execute(statement.replace("?", "%s"), (n,))
        report("stage", n, "transaction")
        time.sleep(int(env["PAUSE"]) / 1000)


def with_sqlalchemy():
    import pymysql
    import sqlalchemy

    def connect():
        for host, port in random.sample(addresses, len(addresses)):
            try:
                return pymysql.connect(host=host, port=int(port), user=env["DB_USER"], password=env["DB_PASSWORD"],
                                       database="shop", connect_timeout=3, read_timeout=30, write_timeout=30)
            except pymysql.OperationalError as error:
                last = error
        raise last

    engine = sqlalchemy.create_engine("mysql+pymysql://", creator=connect, pool_pre_ping=True, pool_recycle=int(env["LIFETIME"]))

    def request(n):
        with engine.begin() as connection:
            report("stage", n, "begin")
            run_statements(connection.exec_driver_sql, n)

    return request


def with_django():
    import django
    from django.conf import settings
    from django.core import signals
    from django.db import connection, transaction

    [(host, port)] = addresses
    settings.configure(DATABASES={"default": {
        "ENGINE": "django.db.backends.mysql", "HOST": host, "PORT": port, "NAME": "shop",
        "USER": env["DB_USER"], "PASSWORD": env["DB_PASSWORD"], "CONN_MAX_AGE": int(env["LIFETIME"]),
        "OPTIONS": {"connect_timeout": 3, "read_timeout": 30}}})
    django.setup()

    def request(n):
        signals.request_started.send(None)
        try:
            connection.ensure_connection()
            report("stage", n, "begin")
            with transaction.atomic(), connection.cursor() as cursor:
                run_statements(cursor.execute, n)
        finally:
            signals.request_finished.send(None)

    return request


def work(request, numbers):
    for n in numbers:
        report("stage", n, "connect")
        try:
            request(n)
            report("done", n)
        except Exception as error:
            report("failed", n, 0, repr(error))
        time.sleep(random.uniform(0, int(env["THINK"]) / 1000))


arguments = ({"sqlalchemy": with_sqlalchemy, "django": with_django}[sys.argv[1]](), itertools.count(1))
workers = [threading.Thread(target=work, args=arguments) for _ in range(int(env["WORKERS"]))]
for worker in workers:
    worker.start()
for worker in workers:
    worker.join()
