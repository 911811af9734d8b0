package binlogserver

import (
	"math"
	"regexp"
	"strconv"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

type statementKind uint8

const (
	statementOther statementKind = iota
	statementStatus
	statementLogs
	statementEvents
	statementGrants
	statementReplicas
	statementSlaveHosts
	statementPort
	statementGTIDMode
	statementCutover
	statementSnapshot
	statementSupersede
	statementStandby
	statementCountTools
)

// CountToolsStatement returns the number of readers that are not replicas, and that are connected or
// can resume. It needs no privilege, because a restore into the cluster runs it with any account.
const CountToolsStatement = "SELECT @@GLOBAL.phxsql_cdc_readers"

// statement is a statement that this package handles.
type statement struct {
	kind   statementKind
	rest   sqltext.Tokens // the tokens after its keywords
	column string         // the column name of a SELECT
}

// statementPrefixes lists the keywords that identify each statement. It includes the old forms with
// MASTER, because MySQL before 8.4 has only those forms, and some tools still depend on them.
var statementPrefixes = []struct {
	words []string
	kind  statementKind
}{
	{[]string{"show", "binary", "log", "status"}, statementStatus},
	{[]string{"show", "master", "status"}, statementStatus},
	{[]string{"show", "binary", "logs"}, statementLogs},
	{[]string{"show", "master", "logs"}, statementLogs},
	{[]string{"show", "binlog", "events"}, statementEvents},
	{[]string{"show", "grants"}, statementGrants},
	{[]string{"show", "replicas"}, statementReplicas},
	{[]string{"show", "slave", "hosts"}, statementSlaveHosts},
	{[]string{"select", "@@", "global", ".", "port"}, statementPort},
	{[]string{"select", "@@", "global", ".", "gtid_mode"}, statementGTIDMode},
	{[]string{"select", "@@", "global", ".", "phxsql_cutover_gtids"}, statementCutover},
	{[]string{"select", "@@", "global", ".", "phxsql_cdc_readers"}, statementCountTools},
	{[]string{"do", "@@", "global", ".", "phxsql_supersede"}, statementSupersede},
	{[]string{"do", "@@", "global", ".", "phxsql_standby"}, statementStandby},
}

// maxTokens is greater than the number of tokens in any statement that this package handles, except
// for SHOW GRANTS.
const maxTokens = 1024

// parseStatement classifies a statement.
func parseStatement(recognized *sqltext.Statement) statement {
	if !recognized.Verb.Is("show") {
		if ahead := recognized.Rest; !recognized.Verb.Is("select", "do") || !ahead.Next().Is("@@") {
			return statement{}
		}
	}
	s := recognized.Head(maxTokens)
	for _, b := range statementPrefixes {
		n := len(b.words)
		if s.Match(0, b.words...) {
			column := recognized.Text()[s[1].From-recognized.From : s[n-1].To()-recognized.From]
			return statement{kind: b.kind, rest: s[n:], column: column}
		}
	}
	if n := s.Find(1, "like"); n > 1 && n < 4 && s.Is(0, "show") && s.Is(n-1, "status") && (n == 2 || s.Is(1, "global", "session", "local")) &&
		s.At(n+1).Kind == sqltext.String && snapshotPattern.MatchString(s[n+1].Value()) {
		return statement{kind: statementSnapshot, rest: s[n+2:]}
	}
	return statement{}
}

// snapshotPattern matches the SHOW STATUS patterns, such as 'binlog_snapshot_%', with which tools
// ask Percona Server for the binary log position of a snapshot. These queries are intercepted,
// because a position in mysqld's own binary log is not valid in the cluster's binary log.
// Binlog_snapshot_gtid_executed does not match, because GTIDs are the same in both logs.
var snapshotPattern = regexp.MustCompile(`(?i)^binlog\\?_snapshot(\\?_)?(%|file|position)$`)

// selection holds the clauses of SHOW BINLOG EVENTS.
type selection struct {
	file        string // empty means the first file
	from        uint64
	skip, limit uint64
}

// parseSelection reads [IN 'file'] [FROM position] [LIMIT [skip,] count].
func parseSelection(rest sqltext.Tokens) (selection, bool) {
	s := selection{from: 4, limit: math.MaxUint64}
	// clause consumes a keyword and the number after it.
	clause := func(keyword string, to *uint64) bool {
		n, err := strconv.ParseUint(rest.At(1).Text, 10, 64)
		if err != nil || !rest.Is(0, keyword) {
			return false
		}
		*to, rest = n, rest[2:]
		return true
	}
	if rest.Is(0, "in") && rest.At(1).Kind == sqltext.String {
		s.file, rest = rest[1].Value(), rest[2:]
	}
	clause("from", &s.from)
	if clause("limit", &s.limit) && !clause("offset", &s.skip) && clause(",", &s.skip) {
		s.skip, s.limit = s.limit, s.skip
	}
	return s, len(rest) == 0
}
