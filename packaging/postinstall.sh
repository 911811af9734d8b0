#!/bin/sh
# A package upgrade does not restart the node. 'phxsql rolling-restart' restarts the nodes one at a time.
set -e
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
if systemctl --quiet is-active phxsql; then
	echo "phxsql: this node still runs the old program; when all members have the new one: phxsql rolling-restart --outdated"
fi
