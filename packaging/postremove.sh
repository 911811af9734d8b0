#!/bin/sh
# The data, the configuration and the system user are kept, even when a deb package is purged.
set -e
[ ! -d /run/systemd/system ] || systemctl daemon-reload
