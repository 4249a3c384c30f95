#!/usr/bin/env python3
"""The requests of people.py by the clients of ../patient.py: over TLS, waiting a minute, and enough of them to keep the rate."""
import sys

sys.dont_write_bytecode = True
import people  # noqa: E402

# isort: split
import patient  # noqa: E402  people.py has made its directory known


class Person(patient.User, people.Person):
    pass


class People(people.People):
    person = Person


if __name__ == "__main__":
    people.load.HANDS = people.load.BACKLOG = 1200
    sys.exit(people.load.main(People))
