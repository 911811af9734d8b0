package state

import (
	"regexp"
	"slices"
	"strings"
)

// These are parts of the proxy's statements about defaults.
const (
	beginTracking   = "SET " + enableTrackers + ", " + reportSettings
	beginComparison = beginTracking + ", " + trackSchema + " = ("
	beginJoin       = "CONCAT_WS(CAST(X'00' AS BINARY)"
	// beginAssignment enables the trackers, because the master's proxy learns the session's values from their reports.
	beginAssignment = "SET " + enableTrackers + ", "
)

var (
	readingParts = []string{",", ")", " ", "''", "IFNULL(", beginJoin, "CAST(CONVERT(", "USING utf8mb4) AS BINARY)"}
	readingEnd   = regexp.MustCompile(`^(LIMIT 1|256\) <=> '[0-9a-f]+'\))$`)
)

// OnlyReadsDefaults reports whether a text is a statement with which a proxy reads or compares a session's defaults.
// It names many variables, but changes none of them. The whole text is checked, because it may be a client's.
func OnlyReadsDefaults(text string) bool {
	rest, ok := strings.CutPrefix(text, beginComparison+"SHA2(")
	if !ok {
		rest, ok = strings.CutPrefix(text, SelectClause)
	}
	for ok {
		if name, isVariable := strings.CutPrefix(rest, "@@"); isVariable {
			rest = strings.TrimLeft(name, "abcdefghijklmnopqrstuvwxyz0123456789_")
			continue
		}
		i := slices.IndexFunc(readingParts, func(part string) bool { return strings.HasPrefix(rest, part) })
		if i < 0 {
			return readingEnd.MatchString(rest)
		}
		rest = rest[len(readingParts[i]):]
	}
	return false
}

// AssignsDefaults reports whether one of the proxy's own statements gives a session its defaults.
func AssignsDefaults(text string) bool { return strings.HasPrefix(text, beginAssignment+"@@SESSION.") }
