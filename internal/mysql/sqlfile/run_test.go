package sqlfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
)

// The oracle is the mysql client. Without --binary-mode, it removes a carriage return before a line
// feed even inside a literal, and keeps all others.
func TestCarriageReturnsInLiteralsAreKept(t *testing.T) {
	script := strings.ReplaceAll(`-- it's a comment;
--
DROP DATABASE IF EXISTS d; CREATE DATABASE d; # another
USE d;
CREATE TABLE t (id SERIAL PRIMARY KEY, note TEXT);
DELIMITER $$
CREATE PROCEDURE p() BEGIN -- inside
  INSERT INTO t (note) VALUES ('a`+"\r"+`b'), ('一;
d');
END$$
DELIMITER ;
/* over two
lines */ CALL p();
`, "\n", "\r\n")
	const want = "a\rb|一;\r\nd"

	server := mysqltest.Start(t, mysqltest.Options{TCP: true})
	expect := func(name, want string) {
		t.Helper()
		var got string
		if err := server.DB.QueryRow("SELECT GROUP_CONCAT(note ORDER BY id SEPARATOR '|') FROM d.t").Scan(&got); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
		server.Exec(t, "DROP DATABASE d")
	}
	for option, want := range map[string]string{"--binary-mode": want, "--skip-binary-mode": "a\rb|一;\nd"} {
		client := mysqltest.Engine(t).Command(t.Context(), "mysql", "--no-defaults", "-uroot", "-S", server.Socket, "--default-character-set=utf8mb4", option)
		client.Stdin = strings.NewReader(script)
		if out, err := client.CombinedOutput(); err != nil {
			t.Fatalf("mysql %s: %v: %s", option, err, out)
		}
		expect("mysql "+option, want)
	}

	session, err := Connect(t.Context(), endpoint.Endpoint{Addrs: []string{server.Addr}, User: "root"})
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(script)
	if err != nil {
		t.Fatal(err)
	}
	for name, saved := range map[string]string{"UTF-8": script, "byte order mark": "\ufeff" + script, "UTF-16": wide} {
		statements, err := readSaved(t, saved)
		if err == nil {
			err = session.Run(t.Context(), statements)
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		expect(name, want)
	}
}

func TestInvalidBytesAreNotReplaced(t *testing.T) {
	const binary = "DO _binary'\xff\r\x00\xe9'"
	for _, saved := range []string{binary, "\ufeff" + binary} {
		if got, err := readSaved(t, saved); err != nil || len(got) != 1 || got[0].Text != binary {
			t.Errorf("%q is read as %+v, %v", saved, got, err)
		}
	}
	if got, err := readSaved(t, "\xff\xfe'\x00\x00\xd8'\x00"); err == nil {
		t.Errorf("half of a surrogate pair is read as %+v", got)
	}
}

func readSaved(t *testing.T, saved string) ([]Statement, error) {
	path := filepath.Join(t.TempDir(), "init.sql")
	if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
		t.Fatal(err)
	}
	return Read(path)
}
