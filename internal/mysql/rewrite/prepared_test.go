package rewrite

import (
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestPreparedStatementsAreRewrittenLikeOrdinaryStatements(t *testing.T) {
	var mode sqltext.Mode
	for text, want := range map[string]string{
		"CREATE TABLE t (a CHAR(2) DEFAULT '\\'?') ENGINE = MyISAM": "",
		"GRANT SELECT, RELOAD ON *.* TO u":                          "",
		"LOCK INSTANCE FOR BACKUP":                                  "",
		"FLUSH LOGS":                                                "",
		"SET max_error_count = ?":                                   "",
		"SET sql_log_bin = 1":                                       "DO 0",
		"SET bulk_insert_buffer_size = ?":                           "DO 0, ?",
	} {
		if want == "" {
			want, _ = new(Session).Rewrite(text, Context{})
		}
		if got, warnings := Prepared(text, mode); got != want || got == text || len(warnings) != 1 {
			t.Errorf("%s is prepared as %s with %q, want %s", text, got, warnings, want)
		}
		play(t, []step{{"DO 1", "="}, {"PREPARE s FROM " + mode.Text(text), "PREPARE s FROM " + mode.Text(want)}})
	}
	play(t, []step{{"PREPARE s FROM @text", "="}, {"PREPARE s FROM 'SELECT 1'", "="}})
}
