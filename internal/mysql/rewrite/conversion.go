package rewrite

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Earlier PhxSQL releases run with partial_revokes=ON. A cluster later converts its grants so that
// they work without that setting. It records the conversion with ALTER USER ... ATTRIBUTE, which
// sets the attribute ConversionAttribute on the account ConversionUser. This account exists on
// every server. It has the SYSTEM_USER privilege, so clients cannot alter it.
const (
	ConversionUser      = "mysql.session" // at localhost
	ConversionAttribute = "phxsql_grants"
)

// RecordsConversion reports whether a logged statement sets ConversionAttribute, and thus records
// that the grants no longer need partial_revokes. A server must turn partial_revokes off before it
// applies such a statement.
func RecordsConversion(text string) bool {
	const length = 7 // ALTER USER name @ host ATTRIBUTE value
	s := sqltext.Head(text, sqltext.Mode{}, length)
	return s.Match(0, "alter", "user") && s.At(2).Value() == ConversionUser && s.At(4).Value() == "localhost" &&
		s.Is(5, "attribute") && strings.Contains(s.At(6).Value(), ConversionAttribute)
}
