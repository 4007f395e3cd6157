"""The parts that the Python programs of library.js share."""

import os
import sys

ROLE, URL = sys.argv[1:]


def say(line):
    os.write(1, f"{line}\n".encode())


def produce(add, errors):
    for line in sys.stdin:
        number, size, kind, job_ms = line.split()
        try:
            add(int(number), "x" * int(size), kind, int(job_ms))
            say("added")
        except errors:
            say("refused")
