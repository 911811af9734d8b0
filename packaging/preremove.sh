#!/bin/sh
# Stops the node when the package is removed: deb then passes "remove", and rpm passes 0.
# During an upgrade, the node keeps running.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac
[ -d /run/systemd/system ] || exit 0
systemctl --quiet disable --now phxsql
