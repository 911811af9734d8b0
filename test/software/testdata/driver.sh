# Installs the program $1, gives it tasks until the standard input ends, and checks its data. Lines of
# output that begin with "@" are reports to the test. The program's script in programs/ defines:
#
#   package    the Debian package whose version is reported
#   errors     a regular expression for the errors in its output and logs
#   harmless   optionally, one for errors that a single MySQL server causes too
#   configure  writes its configuration files
#   setup      creates its schema in an empty database
#   start      starts its daemons
#   task N     does one piece of work, and prints a line for each item that the program has acknowledged
#   stored     prints such a line for each item that is stored completely
#   check      optionally, prints other inconsistencies in its data
set -uo pipefail
name=$1
db_password=secret-of-$name
harmless='^$'
exec 3>&1

report() { echo "@$*" >&3; }

# Copies a program's output to the test, and marks the errors.
scan() {
	errors=$errors harmless=$harmless perl -pe '
		BEGIN { $| = 1 }
		chomp;
		$_ = (/$ENV{errors}/ && !/$ENV{harmless}/ ? q(@error ) : q(  )) . substr($_, 0, 4000) . qq(\n)' >&3
}

# Runs a function up to its first failed command. Bash ignores "set -e" in a condition, so test $? afterward.
strictly() (
	set -e
	shopt -s inherit_errexit
	"$@" </dev/null
)

# Runs a daemon. One that exits is started again, so that the later events are tested too.
daemon() {
	while :; do
		"$@" && status=0 || status=$?
		report exit "$1 has exited with status $status"
		sleep 2
	done 2>&1 | scan &
}

# Creates a log file, and scans what is written to it.
follow() {
	install -m 666 /dev/null "$1"
	tail -n +1 -F -s 0.2 "$1" | scan &
}

# Repeats a command until it succeeds, for at most 90 seconds.
await() {
	local deadline=$((SECONDS + 90))
	until "$@"; do
		((SECONDS < deadline)) || return 1
		sleep 0.5
	done
}

listening() { [ -n "$(ss -Hlntu "sport = $1")" ]; }
http() { curl --silent --show-error --fail --max-time 600 "$@"; }
sql() { mysql -h "$db_host" -P "$db_port" -u "$name" -p"$db_password" -N "$name" "$@"; }
admin_sql() { mysql -h "$db_host" -P "$db_port" -u "$admin_user" -p"$admin_password" -N "$@"; }

# Fails unless the standard input matches a regular expression.
expect() {
	local text
	text=$(cat)
	[[ $text =~ $1 ]] && return
	echo "unexpected response: $text" >&2
	return 1
}

# Serves the directory $2 on the port $1.
apache() {
	echo "Listen 127.0.0.1:$1" >/etc/apache2/ports.conf
	cat >/etc/apache2/sites-enabled/000-default.conf <<-END
		ServerName localhost
		DocumentRoot $2
	END
	follow /var/log/apache2/error.log
	daemon apache2ctl -D FOREGROUND
	await listening "$1"
}

check() { :; }

install_program() {
	admin_sql -e "DROP DATABASE IF EXISTS $name;
		CREATE DATABASE $name ${database_options:-};
		CREATE USER IF NOT EXISTS $name IDENTIFIED BY '$db_password';
		GRANT ALL ON $name.* TO $name"
	setup
}

install_until_complete() {
	for _ in {1..5}; do
		strictly install_program
		(($? == 0)) && return
		report repair "the setup has failed, and begins again with an empty database"
	done
	exit 1
}

# Runs tasks until the standard input ends. The timeout of "read" is the pause between them.
work() {
	local n=0
	while read -rt 0.1; (($? > 128)); do
		((++n))
		strictly task $n >>/tmp/acknowledged
		if (($? == 0)); then
			report done $n
		else
			report error "task $n has failed"
		fi
	done
}

missing() { sort -u /tmp/acknowledged | comm -23 - /tmp/stored; }
all_stored() { stored | sort >/tmp/stored && [ -z "$(missing)" ]; }

inconsistencies() {
	[ -s /tmp/acknowledged ] || echo "nothing was acknowledged"
	# Some programs write in the background.
	await all_stored || echo "$(missing | wc -l) of $(wc -l </tmp/acknowledged) items are missing: $(missing | head | paste -sd,)"
	uniq -d /tmp/stored | sed 's/^/stored twice: /'
	check || echo "the check has failed"
}

. "/test/programs/$name.sh"
exec > >(scan) 2>&1
report version "$(dpkg-query -W -f '${source:Upstream-Version}' "$package")"
strictly configure
(($? == 0)) || exit
install_until_complete
strictly start
(($? == 0)) || exit
report installed
read -r # waits for the other programs
work
inconsistencies | sed 's/^/@wrong /' >&3
report checked
