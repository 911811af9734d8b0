# Bacula's three daemons. A task is an incremental backup of 50 new files. The check restores all files.
package=bacula-director
errors='Fatal error|Error:|ERROR|ERR='

configure() {
	install -d -o bacula /run/bacula /srv/volumes /srv/files
	sed -i -e 's,/nonexistant/path/to/file/archive/dir,/srv/volumes,' \
		-e 's,File = /usr/sbin,File = /srv/files,' \
		-e '/^ *\(mail\|operator\|Schedule\) = /d' \
		-e "s/dbname = .*/dbaddress = $db_host; dbport = $db_port; dbname = bacula; dbuser = bacula; dbpassword = $db_password/" \
		/etc/bacula/bacula-{dir,sd}.conf
}

setup() { sql </usr/share/dbconfig-common/data/bacula-director-mysql/install/mysql; }

start() {
	follow /var/log/bacula/bacula.log
	daemon bacula-sd -f
	daemon bacula-fd -f
	daemon bacula-dir -f
	for port in 9101 9102 9103; do
		await listening $port
	done
}

# Runs a command that starts a job, and fails unless the job succeeds.
run_job() {
	job=$(bconsole <<<"$1" | grep -oP 'Job queued. JobId=\K\d+') &&
		bconsole <<<"wait jobid=$job" | expect 'JobStatus=.*\(T\)'
}

task() {
	for file in "$1"-{1..50}; do
		echo "$file" >"/srv/files/$file"
	done
	run_job 'run job=BackupClient1 yes'
	printf '%s\n' "$1"-{1..50}
}

stored() {
	run_job 'restore fileset="Full Set" where=/srv/restored select current all done yes' &&
		find /srv/restored -type f -exec cat {} +
}
