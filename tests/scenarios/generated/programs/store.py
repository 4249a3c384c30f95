"""Database access for the programs of a site."""

import json
from pathlib import Path


class Store:
    """One lasting connection, which is opened again after an error."""

    def __init__(self, login_file: str = "/srv/etc/database.json") -> None:
        self.login = json.loads(Path(login_file).read_text())
        self.engine = self.login.pop("engine")
        self.connection = None

    def connect(self) -> None:
        if self.engine != "postgres":
            import pymysql

            self.connection = pymysql.connect(**self.login, autocommit=True)
        else:
            import psycopg2

            self.connection = psycopg2.connect(**self.login, application_name="shop", connect_timeout=10)
            self.connection.autocommit = True

    def close(self) -> None:
        connection, self.connection = self.connection, None
        if connection:
            connection.close()

    def sql(self, statement: str, *values: str) -> list[tuple]:
        try:
            if not self.connection:
                self.connect()
            cursor = self.connection.cursor()
            cursor.execute(statement, values or None)
            return cursor.fetchall() if cursor.description else []
        except Exception:
            self.close()
            raise

    def write_note(self, token: str, writer: str) -> int:
        """Returns the schema version that the row was written into."""
        if self.engine == "mysql":
            # It has no RETURNING, and a second statement could fail after the write. The reply carries this value.
            self.sql("insert into notes select %s, %s, last_insert_id(version) from meta", token, writer)
            return self.connection.insert_id()
        return self.sql("insert into notes select %s, %s, version from meta returning schema_seen", token, writer)[0][0]
