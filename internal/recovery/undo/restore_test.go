package undo

import (
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

var testBackups = Backups{Target: "/mnt/backup", Encrypted: true, Cluster: "c1", Address: "db1:3306"}

func TestAdvise(t *testing.T) {
	const first = "6e3b1a5e-7c1d-11f0-8a52-0242ac120002:7"
	g, _ := gtid.Parse(first)
	at := time.Date(2026, 12, 18, 0, 0, 0, 0, time.UTC)
	exists := func(n table.Name) bool { return n.Schema != "gone" && n.Name != "gone" }
	advice := func(b Backups, statements string) string {
		s := scope{first: g, at: at}
		for text := range strings.SplitSeq(statements, "; ") {
			s.addStatement("shop", text)
		}
		return advise(s, b, exists)
	}
	const cluster = "--base-port 4306"
	long := strings.Repeat("n", 64)
	for statements, want := range map[string]string{
		"TRUNCATE t": "--table shop.t --into shop.t_before_7",
		"ALTER TABLE t DROP c, RENAME TO u; TRUNCATE u":          "--table shop.t --into shop.t_before_7",
		"DROP TABLE gone, other.t":                               "--table shop.gone --into shop.gone|--table other.t --into other.t_before_7",
		"ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u":        "--table shop.t --into shop.t_before_7|--table shop.u --into shop.u_before_7",
		"DROP TABLE a, b, c, d, e":                               "--database shop --into shop_before_7",
		"TRUNCATE gone.t":                                        "--database gone --into gone",
		"DROP DATABASE gone":                                     "--database gone --into gone",
		"TRUNCATE t; DROP PROCEDURE p":                           "--database shop --into shop_before_7",
		"TRUNCATE `a.b`.`it's $x`":                               "--table '`a.b`.it'\\''s $x' --into '`a.b`.it'\\''s $x_before_7'",
		"TRUNCATE " + long:                                       "--table shop." + long + " --into shop." + long[:55] + "_before_7",
		"DROP USER ann":                                          cluster,
		"UPDATE t SET a = 1":                                     cluster,
		"TRUNCATE mysql.func":                                    cluster,
		"DROP TABLE a.t, b.t, c.t, d.t, e.t, f.t, g.t, h.t, i.t": cluster,
		"CREATE TABLE n (a INT); TRUNCATE n":                     "",
		"RENAME TABLE t TO u; DROP INDEX i ON u":                 "",
	} {
		var got []string
		for _, line := range strings.Split(advice(testBackups, statements), "\n  ")[1:] {
			line = strings.TrimPrefix(line, "phxsql restore --from /mnt/backup --cluster c1 --before "+first+" --key-file KEY_FILE --dir NEW_DIRECTORY ")
			got = append(got, strings.TrimSuffix(line, " --host db1:3306 --user USER --password-file PASSWORD_FILE"))
		}
		if strings.Join(got, "|") != want {
			t.Errorf("%s: got %q, want %q", statements, got, want)
		}
	}
	for want, b := range map[string]Backups{
		"backups are off":                   {},
		"2026-12-18 01:00:00 UTC, is later": {Target: "/mnt/backup", Since: at.Add(time.Hour)},
		"--from 's3://b/p?region=r&addressing=path' --credentials-file /etc/s3 --cluster c1 --before " + first + " --dir": {
			Target: "s3://b/p?region=r&addressing=path", CredentialsFile: "/etc/s3", Cluster: "c1", Since: at.Add(-time.Hour),
		},
	} {
		if got := advice(b, "TRUNCATE t"); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
