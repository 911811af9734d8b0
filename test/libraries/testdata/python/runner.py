"""Runs the programs of the modules in libraries/. The Go package's comment describes the protocol."""

import contextlib
import importlib
import os
import pkgutil
import sys
import threading

import libraries

STYLES = ["plain", "catch-own", "catch-any"]


class Declined(Exception):
    """The application's own exception."""


class Transfer:
    """One run of a program."""

    user = os.environ["DB_USER"]
    password = os.environ["DB_PASSWORD"]

    def __init__(self, style, port, account):
        self.style = style
        self.port = port
        self.debit = account
        self.fee = account + 1
        self.credit = account + 2
        self.charged = False

    @contextlib.contextmanager
    def handler(self):
        """Surrounds the nested block, and catches what the style catches."""
        caught = {"plain": (), "catch-own": Declined, "catch-any": Exception}[self.style]
        with contextlib.suppress(caught):
            yield
            self.charged = True

    def finish_block(self):
        """Is the last action in the nested block."""
        if self.style == "catch-own":
            raise Declined()


def run(program, port, account):
    library, style = program.split("/")
    transfer = Transfer(style, int(port), int(account))
    try:
        modules[library].run(transfer)
        outcome = "charged" if transfer.charged else "committed"
    except Exception as error:
        outcome = f"failed {error!r}"
    with output:
        print(account, outcome, flush=True)


output = threading.Lock()
modules = {m.name: importlib.import_module("libraries." + m.name) for m in pkgutil.iter_modules(libraries.__path__)}
print(*(f"{library}/{style}" for library in modules for style in STYLES), flush=True)
for line in sys.stdin:
    threading.Thread(target=run, args=line.split(), daemon=True).start()
