"""The parts that the Python programs of library.js share."""

import os
import sys

ROLE, URL = sys.argv[1:]


def say(line):
    os.write(1, f"{line}\n".encode())


def produce(add, errors):
    for line in sys.stdin:
        number, size = map(int, line.split())
        try:
            add(number, "x" * size)
            say("added")
        except errors:
            say("refused")
