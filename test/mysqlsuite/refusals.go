package mysqlsuite

import (
	"regexp"
	"slices"
)

// refusal describes statements that a cluster refuses on purpose. Each is in docs/limitations.md.
type refusal struct {
	statement *regexp.Regexp
	code      int
	remedy    string // a part of the error message
	reason    string
}

var refusals = []refusal{
	{
		regexp.MustCompile(`(?i)^prepare \w+ from ['"] ?show binary (log status|logs) ?['"]$`), 1295, "send it as text",
		"the node answers these statements from the cluster's binary log, and mysqld cannot prepare that",
	},
	{
		regexp.MustCompile(`(?i)^create (procedure \w+\(\)|function \w+\(\) returns int begin) show binary (log status|logs)(;|$)`), 1235,
		"send SHOW as a query of its own", "a stored program would read positions in mysqld's own binary log, which no reader can use",
	},
}

// refusalOf returns nil if a cluster must treat the statement as a single server does.
func refusalOf(statement string) *refusal {
	i := slices.IndexFunc(refusals, func(r refusal) bool { return r.statement.MatchString(statement) })
	if i < 0 {
		return nil
	}
	return &refusals[i]
}

// withoutRefused returns the statements for the single server. They have DO 0 in place of each refused one,
// so that later statements find the same objects on both servers.
func withoutRefused(statements []string) []string {
	accepted := slices.Clone(statements)
	for i, statement := range accepted {
		if refusalOf(statement) != nil {
			accepted[i] = "DO 0"
		}
	}
	return accepted
}
