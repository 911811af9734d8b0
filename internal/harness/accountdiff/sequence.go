// Package accountdiff compares account statements on a cluster with the same statements on a stock
// MySQL server.
//
// A sequence creates, changes and drops accounts and roles, grants and revokes privileges, logs in,
// and kills sessions. Each step runs on both systems, which must return the same error code or the
// same rows. The master changes in the middle of every sequence. The documented differences are
// listed in package exception. This package shares no SQL code with the proxy.
package accountdiff

import "fmt"

const (
	administrator = "ad_admin"
	adminPassword = "Account-diff-1"
)

// schemas are shared by all sequences, which never change them. The names are chosen to test the
// underscore as a wildcard: a grant on ad_a covers both ad_a and adxa, but a grant on ad\_a covers
// only ad_a.
var schemas = []string{"ad_a", "adxa", "ad_b"}

func setupStatements() []string {
	all := []string{
		fmt.Sprintf("CREATE USER %s IDENTIFIED BY '%s'", administrator, adminPassword),
		"GRANT ALL ON *.* TO " + administrator + " WITH GRANT OPTION",
		"CREATE DATABASE routines",
		"CREATE PROCEDURE routines.run(statement TEXT) SQL SECURITY INVOKER " +
			"BEGIN SET @text = statement; PREPARE s FROM @text; EXECUTE s; DEALLOCATE PREPARE s; END",
	}
	for _, s := range schemas {
		all = append(all, "CREATE DATABASE "+s, "CREATE TABLE "+s+".t (a INT PRIMARY KEY, b INT)", "CREATE PROCEDURE "+s+".p() BEGIN END")
	}
	return all
}

// account is a user account or a role.
type account struct{ user, host string }

func (a account) String() string { return "'" + a.user + "'@'" + a.host + "'" }

// form is the way in which a statement reaches the server.
type form int

const (
	asText form = iota
	asPrepared
	asSQLPrepared
	inDynamicRoutine
	inRoutine
)

func (f form) String() string {
	return [...]string{"text", "COM_STMT_PREPARE", "PREPARE", "PREPARE in a routine", "body of a routine"}[f]
}

// step is one action of a sequence. Its run method returns an error if the cluster and the stock
// server behave differently.
type step interface {
	run(*runner) error
}

// Sequence is the list of steps that a seed determines. The names of its accounts and databases
// contain the seed, so that sequences can run concurrently.
type Sequence struct {
	seed          uint64
	node          int // selects the node of the first session; later sessions use the next nodes
	accounts      []account
	databases     []string
	before, after []step
	during        statement // a GRANT or REVOKE that is sent while the master changes
}
