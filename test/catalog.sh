# shellcheck shell=bash
# Shared by test/drill and test/benchmark. Each is one case statement, whose labels have the form
# "NAME) # DESCRIPTION".
set -euo pipefail
catalog=$(realpath "$0")
cd "$(dirname "$catalog")/.."
go=${GO:-go}

# Use the same flags as 'make build', so that builds and tests share compiled packages.
export CGO_ENABLED=0 GOFLAGS="${GOFLAGS:-} -trimpath"

name=${1:-list}
flags=("${@:2}")

entries() { sed -nE 's/^([a-z0-9-]+)\) # /\1\t/p' "$catalog"; }

# Handles a name that is not an entry.
other() {
	case $name in
	list) entries | awk -F'\t' '{printf "  %-16s %s\n", $1, $2}' ;;
	names) entries | cut -f1 ;;
	*)
		echo "$0: unknown name '$name'; the names are: $(entries | cut -f1 | xargs)" >&2
		exit 2
		;;
	esac
}

# Prints a command and runs it. The user's flags come last, so that they override the others.
run() {
	echo "$* ${flags[*]}"
	"$@" "${flags[@]}"
}

# Usage: go_test PACKAGE PATTERN [FLAG ...]
go_test() { run "$go" test "./$1" -count=1 -v -timeout 24h -run "${@:2}"; }

# Like go_test, with the sizes and the fresh seeds of the long suite.
long_test() { PHXSQL_TEST_LONG=1 go_test "$@"; }
