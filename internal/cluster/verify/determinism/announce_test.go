package determinism

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

func TestAlteredTableNamesAreConvertedToUTF8(t *testing.T) {
	const latin1 = 8
	m := New(Options{})
	m.announce(queryevent.Query{Schema: "s", Text: "ALTER TABLE `\xe9` ADD q INT AS (a / 3) STORED", Collation: latin1}, gtid.GTID{})
	if names := m.dependents.announced(0); names[qualifiedKey("s", "é")] == "" {
		t.Errorf("announced %q", names)
	}
}
