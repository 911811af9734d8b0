package agent

import (
	"context"
	"database/sql"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// makeKinds creates rows with every column type in the schema shop.
func makeKinds(t *testing.T, conn *sql.Conn) {
	t.Helper()
	b, err := os.ReadFile("../mysql/rowevent/testdata/kinds.sql")
	if err != nil {
		t.Fatal(err)
	}
	var version string
	if err := conn.QueryRowContext(t.Context(), "SELECT VERSION()").Scan(&version); err != nil {
		t.Fatal(err)
	}
	text := string(b)
	if strings.HasPrefix(version, "8.") { // MySQL 8 has no VECTOR type
		text = strings.NewReplacer("VECTOR(3)", "BLOB", "VECTOR(1)", "BLOB", "STRING_TO_VECTOR", "CONCAT").Replace(text)
	}
	for q := range strings.SplitSeq(text, ";\n") {
		if strings.TrimSpace(q) == "" || strings.HasPrefix(strings.TrimSpace(q), "SET binlog_") {
			continue
		}
		if _, err := conn.ExecContext(t.Context(), q); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
	}
}

// logFormatExpr returns an SQL expression that formats a column the way a log search does.
func logFormatExpr(name, kind string) string {
	name = "`" + name + "`"
	switch kind {
	case "binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob":
		return "CONCAT('0x', HEX(" + name + "))"
	case "geometry", "point":
		return "CONCAT('0x', HEX(CAST(" + name + " AS BINARY)))"
	case "bit":
		return name + " + 0"
	case "vector":
		return "VECTOR_TO_STRING(" + name + ")"
	}
	return name
}

// findsRows checks that a log search returns the same values as the server, for every column type.
func findsRows(t *testing.T, n *node, db *sql.DB) {
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	makeKinds(t, conn)
	for _, key := range []string{"2", "3"} {
		var last api.LogChange
		q := api.LogQuery{Tables: []string{"shop.kinds"}, Keys: []string{key}}
		if err := api.FindChanges.Call(t.Context(), n.client, q, func(c api.LogChange) error {
			if !c.Incomplete {
				last = c
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if last.Kind != api.LogUpdate || len(last.After) < 60 {
			t.Fatalf("row %s: %+v", key, last)
		}
		for _, v := range last.After {
			compareFound(t, t.Context(), conn, key, v)
		}
	}
}

func compareFound(t *testing.T, ctx context.Context, conn *sql.Conn, key string, v api.LogValue) {
	t.Helper()
	var kind string
	var want sql.NullString
	err := conn.QueryRowContext(ctx,
		"SELECT data_type FROM information_schema.columns WHERE table_schema = 'shop' AND table_name = 'kinds' AND column_name = ?", v.Column).Scan(&kind)
	if err == nil {
		err = conn.QueryRowContext(ctx, "SELECT "+logFormatExpr(v.Column, kind)+" FROM shop.kinds WHERE id = "+key).Scan(&want)
	}
	if err != nil {
		t.Fatalf("%s: %v", v.Column, err)
	}
	got := ""
	if v.Value != nil {
		got = *v.Value
	}
	if want.Valid != (v.Value != nil) || (got != want.String && !sameNumbers(kind, got, want.String)) {
		t.Errorf("%s %s of row %s is %.100q in the log, and %.100q %v in the server", kind, v.Column, key, got, want.String, want.Valid)
	}
}

// sameNumbers compares floating-point values, which may be formatted differently.
func sameNumbers(kind, got, want string) bool {
	if kind != "float" && kind != "double" && kind != "vector" {
		return false
	}
	a, b := strings.Split(strings.Trim(got, "[]"), ","), strings.Split(strings.Trim(want, "[]"), ",")
	for i := range a {
		x, err := strconv.ParseFloat(a[i], 64)
		if err != nil || i >= len(b) {
			return false
		}
		if y, err := strconv.ParseFloat(b[i], 64); err != nil || x != y {
			return false
		}
	}
	return len(a) == len(b)
}
