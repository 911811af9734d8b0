"""Configures Django with PyMySQL. Import it before a model is defined."""

import contextlib

import django
import pymysql
from django.conf import settings
from django.db import connection

pymysql.install_as_MySQLdb()
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.mysql"}}, INSTALLED_APPS=["services"], TIME_ZONE="UTC")
django.setup()
connection.ops.compiler("SQLCompiler")  # imports the back end once for all runs


@contextlib.contextmanager
def connected(login):
    connection.settings_dict.update(HOST=login.host, PORT=login.port, USER=login.user, PASSWORD=login.password, NAME=login.database)
    with contextlib.closing(connection):
        yield
