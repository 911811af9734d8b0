package queryevent_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestParseReadsSQLModeAndCharsetFromEvent(t *testing.T) {
	const text = "CREATE DATABASE d"
	server := mysqltest.Start(t, mysqltest.Options{Args: []string{"--log-bin=modes"}})
	server.Exec(t, "SET NAMES sjis, sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'", text)
	file, err := os.ReadFile(filepath.Join(server.DataDir, "modes.000001"))
	if err != nil {
		t.Fatal(err)
	}
	var last queryevent.Query
	for event, err := range binlog.Events(file[binlog.MagicSize:]) {
		if err != nil {
			t.Fatal(err)
		}
		last, _ = queryevent.Parse(event)
	}
	if m := last.Mode; last.Text != text || last.Schema != "d" || !m.ANSIQuotes || !m.NoBackslashEscapes || m.Encoding != sqltext.ShiftJIS {
		t.Errorf("the last event is %+v", last)
	}
}
