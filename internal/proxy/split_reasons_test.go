package proxy

import (
	"testing"

	"github.com/phxsql/phxsql/internal/proxy/placement"
)

func TestMasterReadsHaveNoValues(t *testing.T) {
	for text, want := range map[string]string{
		"SELECT a FROM t WHERE b = secret FOR UPDATE":     "select a from t where b = ? for update",
		"SELECT a FROM t WHERE b IN (secret)":             "select a from t where b in ( ? )",
		"SELECT a FROM t WHERE b = 42 LOCK IN SHARE MODE": "select a from t where b = ? lock in share mode",
	} {
		var d dispatcher
		var c placement.Count
		d.command.Text = text
		d.describeRead(&c)
		if c.Statement != want {
			t.Errorf("%s is shown as %q", text, c.Statement)
		}
	}
}
