"""What the services and migrations in services/ share."""

import functools

from login import Login

PROGRAMS = {}


class Run(Login):
    """One run of a program. Its attributes are the keys of the rows in seed.sql, and two unused keys."""

    def __init__(self, port, tenant, database):
        super().__init__(port, database)
        self.tenant = tenant
        self.first, self.second, self.third = (tenant * 1000 + n for n in (10, 20, 30))
        self.unused, self.also_unused = (tenant * 1000 + n for n in (21, 22))


def program(prefix, context):
    """Returns a decorator that adds a function as the program PREFIX/NAME.

    The function gets the run, and the value of the context manager context(run). It yields all that the application sees.
    """

    def add(function):
        name = function.__name__.replace("_", "-")
        PROGRAMS[f"{prefix}/{name}"] = functools.partial(run_program, function, context, prefix.startswith("migration/"))
        return function

    return add


def run_program(function, context, is_migration, port, tenant):
    run = Run(port, tenant, f"migration_{tenant}" if is_migration else "python")
    with context(run) as value:
        return f"done {list(function(run, value))!r}"
