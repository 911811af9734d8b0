package systemschema

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestDenialNamesAlternative(t *testing.T) {
	login := &wire.Error{Code: 1045, Message: "Access denied for user 'u'@'%' (using password: YES)"}
	file := &wire.Error{Code: 1227, Message: "Access denied; you need (at least one of) the FILE privilege(s) for this operation"}
	for _, c := range []struct {
		text string
		from *wire.Error
		want string
	}{
		{"DO 1; load data concurrent infile 'f' into table t", login, "LOAD DATA LOCAL INFILE"},
		{"SELECT 1 INTO OUTFILE 'f'", file, "on the client"},
		{"GRANT SELECT, SUPER ON *.* TO u", login, "CONNECTION_ADMIN"},
		{"GRANT SELECT ON *.* TO super", login, login.Message},
		{"LOAD DATA LOCAL INFILE 'f' INTO TABLE t", login, login.Message},
	} {
		got := Explain(c.from, sqltext.Tokenize(c.text, sqltext.Mode{}), "")
		if got.Code != c.from.Code || !strings.Contains(got.Message, c.want) {
			t.Errorf("%s: %v", c.text, got)
		}
	}
}
