package rewrite

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// These constants name the place where a cluster records that it no longer needs partial_revokes.
// Earlier PhxSQL releases run with that setting on. Once a cluster has converted its grants to work
// without the setting, it sets the attribute ConversionAttribute on the account ConversionUser.
// That account exists on every server, and clients cannot alter it, because it has the SYSTEM_USER
// privilege.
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
