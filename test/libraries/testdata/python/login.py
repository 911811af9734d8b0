"""Where a run connects."""

import os


class Login:
    host = "127.0.0.1"
    user = os.environ["DB_USER"]
    password = os.environ["DB_PASSWORD"]

    def __init__(self, port, database):
        self.port = port
        self.database = database

    def arguments(self):
        """Returns the arguments that all drivers' connect() functions take."""
        return {"host": self.host, "port": self.port, "user": self.user, "password": self.password}
