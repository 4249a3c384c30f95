#!/usr/bin/env python3
"""The requests of people.py by the clients of ../patient.py: over TLS, and enough of them to keep the rate."""
import sys

sys.dont_write_bytecode = True
import people  # noqa: E402

# isort: split
import patient  # noqa: E402  people.py has made its directory known


class Person(patient.User, people.Person):
    # On a busy machine Keycloak alone takes a minute to start. The test prints the longest wait.
    seconds = 180


class People(people.People):
    # Without the administrator's list of all providers, which users do not ask for and which is slow.
    kinds, person = {"realm": 5, "login": 2, "account": 3}, Person


if __name__ == "__main__":
    people.load.HANDS = people.load.BACKLOG = 1200
    sys.exit(people.load.main(People))
