package rowsafety

import (
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestValuesThatVaryBetweenRowsMaySeparateTwins(t *testing.T) {
	for condition, want := range map[string]bool{
		"RAND() < 0.5": true, "`uuid`() > 'a'": true, "RELEASE_LOCK('a')": true, "LAST_INSERT_ID(LAST_INSERT_ID() + 1) = 1": true,
		"uuid = 'a'": false, "at < NOW()": false,
	} {
		if got := MaySeparateTwins(sqltext.Tokenize("DELETE FROM t WHERE "+condition, sqltext.Mode{}), nil); got != want {
			t.Errorf("%s: got %t, want %t", condition, got, want)
		}
	}
}
