# Slurm's accounting daemon. A task adds an account and a user, and changes the user's limit.
package=slurmdbd
errors='error:|fatal:'
harmless='innodb_log_file_size|Database settings not recommended'

configure() {
	install -d -o munge /run/munge
	install -m 600 /dev/null /etc/slurm/slurmdbd.conf
	cat >/etc/slurm/slurmdbd.conf <<-END
		DbdHost=localhost
		SlurmUser=root
		StorageType=accounting_storage/mysql
		StorageHost=$db_host
		StoragePort=$db_port
		StorageLoc=slurmdbd
		StorageUser=slurmdbd
		StoragePass=$db_password
	END
	cat >/etc/slurm/slurm.conf <<-END
		ClusterName=site
		SlurmctldHost=localhost
		AccountingStorageType=accounting_storage/slurmdbd
		AccountingStorageHost=localhost
	END
}

# The daemon creates its database itself, after its first login has been refused.
setup() { admin_sql -e 'DROP DATABASE slurmdbd'; }

start() {
	daemon runuser -u munge -- munged --foreground
	await test -S /run/munge/munge.socket.2
	daemon slurmdbd -D
	await listening 6819
	sacctmgr -i add cluster site
}

task() {
	sacctmgr -iQ add account "account$1" >&2
	sacctmgr -iQ add user "user$1" "account=account$1" >&2
	sacctmgr -iQ modify user "user$1" set "maxjobs=$1" >&2
	echo "account$1|user$1|$1"
}

stored() { sacctmgr -nP list associations format=account,user,maxjobs; }

# The associations form a nested set, in which each bound occurs once.
check() {
	sql -e "SELECT CONCAT('several associations have the bound ', lft)
		FROM (SELECT lft FROM site_assoc_table UNION ALL SELECT rgt FROM site_assoc_table) bounds
		GROUP BY lft HAVING COUNT(*) > 1"
}
