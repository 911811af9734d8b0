# Builds a Debian 12 system with all programs in the directory $1. The packages' scripts run without a
# network, start no service and create no database.
packages="dbconfig-no-thanks default-mysql-client curl iproute2 procps msmtp-mta
	icinga2 icinga2-ido-mysql
	kea-dhcp4-server kea-admin
	slurmdbd slurm-client
	redmine redmine-mysql thin
	wordpress wordpress-theme-twentytwentythree mediawiki php-cli php-mysql libapache2-mod-php
	zabbix-server-mysql zabbix-sender zabbix-agent zabbix-frontend-php
	bacula-director bacula-director-mysql bacula-sd bacula-fd bacula-console"

root=$1.new
rm -rf --one-file-system "$root"
unshare --mount debootstrap --variant=minbase --include=eatmydata bookworm "$root"
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
cp /etc/hosts "$root/etc/hosts"
# The script of bacula-director reads this file, which is not created with dbconfig-no-thanks.
mkdir "$root/etc/dbconfig-common"
echo dbc_install=false >"$root/etc/dbconfig-common/bacula-director-mysql.conf"

install="env -u TMPDIR DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 eatmydata apt-get install --yes --no-install-recommends"
chroot "$root" $install --download-only $packages
unshare --net --pid --fork --mount-proc --root="$root" $install $packages

echo '127.0.0.1 localhost' >"$root/etc/hosts"
rm -f "$root/etc/resolv.conf" "$root"/var/cache/apt/archives/*.deb
mv "$root" "$1"
