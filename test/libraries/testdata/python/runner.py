"""Runs the programs of the modules in libraries/ and services/. The Go package's comment describes the protocol.

Each run has its own process, because Alembic and the pools of Connector/Python have global state.
"""

import functools
import gc
import importlib
import multiprocessing
import pkgutil
import sys

import service
import transfer


def import_modules(package):
    return {m.name: importlib.import_module(f"{package}.{m.name}") for m in pkgutil.iter_modules([package])}


def load_programs():
    import_modules("services")
    programs = dict(service.PROGRAMS)
    for library, module in import_modules("libraries").items():
        for style in transfer.STYLES:
            programs[f"{library}/{style}"] = functools.partial(transfer.run_transfer, module.run, style)
    return programs


def run(program, port, number):
    try:
        outcome = programs[program](int(port), int(number))
    except Exception as error:
        outcome = f"failed {error!r}"
    with output:
        print(number, *outcome.splitlines(), flush=True)


processes = multiprocessing.get_context("fork")
output = processes.Lock()
programs = load_programs()
gc.freeze()  # the processes then share more memory
print(*programs, flush=True)
for line in sys.stdin:
    processes.Process(target=run, args=line.split(), daemon=True).start()
