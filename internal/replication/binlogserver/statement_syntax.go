package binlogserver

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// withoutGrantor removes the clause "AS account WITH ROLE ..." from a logged GRANT, if the clause
// names the PhxSQL agent's account. With partial_revokes on, mysqld adds this clause when it logs a
// global GRANT, and the agent grants the privileges of a cluster's first accounts. An external
// replica would stop at the clause, because the agent's account does not exist there: no statement
// in the log creates it.
func withoutGrantor(text, agent string) string {
	if !strings.HasPrefix(text, "GRANT ") {
		return text
	}
	if from := strings.LastIndex(text, " AS '"+agent+"'@"); from >= 0 {
		return text[:from]
	}
	return text
}

// inCommonSyntax respells the statements that the cluster writes or rewrites, and that a reader
// with its own SQL parser would stop at. For a MySQL server, the result has the same meaning. What
// has no other spelling goes into an executable comment, which those parsers skip.
//
// A statement keeps its first words outside the comment where possible, because Maxwell and newer
// releases of Debezium decide by these words which statements not to parse.
func inCommonSyntax(text string, mode sqltext.Mode) string {
	switch head := sqltext.Head(text, mode, 2); {
	case head.Is(0, "grant", "revoke"):
		return withNewPrivilegesInComment(text, mode)
	case head.Match(0, "create", "table"):
		return withOptionsBeforeStartTransaction(text, mode)
	case !head.Is(0, "alter"):
	case head.Is(1, "database"): // Maxwell does not know the optional DEFAULT, which release 1.3 logs
		if rest, found := strings.CutSuffix(text, "` DEFAULT ENCRYPTION = 'Y'"); found {
			return rest + "` ENCRYPTION = 'Y'"
		}
	case head.Is(1, "definer"): // Maxwell recognizes ALTER EVENT only without these spaces
		if rest, found := strings.CutPrefix(text, "ALTER DEFINER = `"); found {
			return "ALTER DEFINER=`" + rest
		}
	case head.Is(1, "tablespace"): // without a version number, Maxwell would try to parse the comment
		if text == "ALTER TABLESPACE mysql ENCRYPTION = 'Y'" {
			return "/*!80016 ALTER TABLESPACE mysql ENCRYPTION'Y'*/" // the event has no room for the optional "="
		}
	case head.Is(1, "user"):
		const discard = "DISCARD OLD PASSWORD"
		if rest, found := strings.CutSuffix(text, "' "+discard); found { // as mysqld generates the text
			return rest + "' /*!" + discard + "*/"
		}
	}
	return text
}

// withOptionsBeforeStartTransaction moves the table options of a logged CREATE TABLE ... SELECT. Canal takes START
// TRANSACTION for the end of the statement, and an encrypted cluster adds an option to every such statement.
func withOptionsBeforeStartTransaction(text string, mode sqltext.Mode) string {
	clause := queryevent.StartTransactionClause(sqltext.Tokenize(text, mode))
	if clause == nil {
		return text
	}
	from, to := clause[0].From-len(" "), clause[1].To()
	options, _, _ := strings.Cut(text[to:], "\n") // the partitions begin on a new line
	return text[:from] + options + text[from:to] + text[to+len(options):]
}

// newPrivileges are the privileges that a cluster grants, but that the grammar of Debezium 3.0 lacks.
var newPrivileges = []string{"ALLOW_NONEXISTENT_DEFINER", "FLUSH_PRIVILEGES", rewrite.ReadPrivilege, "SET_ANY_DEFINER"}

// withNewPrivilegesInComment moves the newPrivileges of a global GRANT or REVOKE into an executable
// comment, as in GRANT SELECT/*!,SET_ANY_DEFINER*/ ON *.*. A single server does not log them for
// ALL or REPLICATION SLAVE, but the cluster replaces those with lists of narrower privileges.
//
// The list may already have such a comment, because a standby cluster logs what it was sent.
func withNewPrivilegesInComment(text string, mode sqltext.Mode) string {
	s := sqltext.Tokenize(text, mode)
	first, on := s.SkipIfExists(1), s.Find(1, "on")
	if on <= first || !s.Match(s.Skip(on+1, "table"), "*", ".", "*") || isInComment(text, mode, first) || isInComment(text, mode, on) {
		return text
	}
	var known, hidden []string
	for _, name := range privileges(s[first:on]) {
		if slices.Contains(newPrivileges, name) {
			hidden = append(hidden, name)
		} else {
			known = append(known, name)
		}
	}
	if len(hidden) == 0 {
		return text
	}
	list := cmp.Or(strings.Join(known, ","), "USAGE") + "/*!," + strings.Join(hidden, ",") + "*/ "
	return text[:s[first].From] + list + text[s[on].From:]
}

// isInComment reports whether the token with the given index is inside an executable comment.
func isInComment(text string, mode sqltext.Mode, token int) bool {
	l := sqltext.NewLexer(text, mode)
	l.Take(token + 1)
	return l.InExecutableComment()
}
