"""How a load in Python prints its history, starts and ends."""
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable

printing, draining = threading.Lock(), threading.Event()


def note(*words: object) -> None:
    with printing:
        print(int(time.time() * 1000), *words, flush=True)


def note_failure(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    note("failed", repr(failure.exc_value))


def run(*tasks: Callable[[], None]) -> None:
    threading.excepthook = note_failure
    for task in tasks:
        threading.Thread(target=task, daemon=True).start()
    sys.stdin.readline()
    draining.set()
    sys.stdin.read()
    with printing:
        os._exit(0)
