#!/bin/sh
# Creates the node's system user, which must exist before it can own the package's directories.
set -e
getent passwd phxsql >/dev/null ||
	useradd --system --user-group --home-dir /var/lib/phxsql --no-create-home --shell /usr/sbin/nologin phxsql
