"""Creates SQLAlchemy's engines with PyMySQL."""

import contextlib

from sqlalchemy import URL, create_engine

DRIVER = "mysql+pymysql"

create_engine(URL.create(DRIVER))  # imports the dialect once for all runs


@contextlib.contextmanager
def open_engine(login, **options):
    engine = create_engine(URL.create(DRIVER, login.user, login.password, login.host, login.port, login.database), **options)
    try:
        yield engine
    finally:
        engine.dispose()
