package binlogserver

import (
	"bytes"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

func TestAgentAccountIsRemovedFromGrantorClause(t *testing.T) {
	const grant, note = "GRANT SELECT ON *.* TO 'app'@'%'", " AS 'phxsql_agent'@'localhost' WITH ROLE NONE"
	for _, c := range []struct {
		kind       binlog.Type
		text, want string
	}{
		{binlog.Query, grant + note, grant + string(bytes.Repeat([]byte(" "), len(note)))},
		{binlog.Query, grant + " AS 'app'@'%' WITH ROLE NONE", grant + " AS 'app'@'%' WITH ROLE NONE"},
		{binlog.Query, "CREATE VIEW v AS SELECT '" + note, "CREATE VIEW v AS SELECT '" + note},
		{30, grant + note, grant + note},
	} {
		event := func(text string) []byte {
			b := binlog.AppendGTID(nil, binlog.Transaction{GTID: gtid.GTID{GNO: 1}, Length: 1}, 1, time.Unix(1, 0), 4)
			body := append(make([]byte, 13), 0)
			return binlog.AppendEvent(b, binlog.Header{Type: c.kind}, append(body, text...), 70)
		}
		given := event(c.text)
		if got := withoutGrantor(given, "phxsql_agent"); !bytes.Equal(got, event(c.want)) || !bytes.Equal(given, event(c.text)) {
			t.Errorf("%s becomes %q", c.text, got)
		}
	}
}
