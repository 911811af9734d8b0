package importer

import (
	"bytes"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// compressionAttribute is what SHOW CREATE TABLE prints for a compressed column in Percona Server.
const compressionAttribute = "/*!50633 COLUMN_FORMAT COMPRESSED WITH COMPRESSION_DICTIONARY `numbers` */"

// compressionComment is a column attribute of the same length that MySQL accepts.
var compressionComment = "COMMENT '" + strings.Repeat("z", len(compressionAttribute)-len("COMMENT ''")) + "'"

// compressionWriter replaces compressionComment with compressionAttribute in a server's responses.
type compressionWriter struct{ client net.Conn }

func (w compressionWriter) Write(p []byte) (int, error) {
	return w.client.Write(bytes.ReplaceAll(p, []byte(compressionComment), []byte(compressionAttribute)))
}

// showCompressedColumns puts a relay in front of a server, through which the server's table
// definitions read like those of Percona Server.
func showCompressedColumns(t *testing.T, old *sourceServer) {
	t.Helper()
	socket := old.Addr
	old.Addr = filepath.Join(filepath.Dir(socket), "relay")
	listener, err := net.Listen("unix", old.Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go relayCompressed(client, socket)
		}
	}()
}

func relayCompressed(client net.Conn, socket string) {
	defer client.Close()
	server, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	_, _ = io.Copy(compressionWriter{client}, server)
}

func TestCompressedColumnsAreCopiedWithoutCompression(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	config, cluster := newCluster(t)
	old := startSource(t)
	run(t, old.db, "CREATE DATABASE app", "CREATE TABLE app.plain (id INT PRIMARY KEY)",
		"CREATE TABLE app.docs (id INT PRIMARY KEY, body TEXT "+compressionComment+", n INT, KEY (n))",
		"INSERT INTO app.docs VALUES (1, REPEAT('one two ', 500), 1), (2, NULL, 2)")
	showCompressedColumns(t, old)
	from, to := openBoth(t, old, config)
	findings := runCheck(t, from, to, Facts{Try: true})
	if f, found := findings["tables_rejected"]; found {
		t.Fatalf("%+v", f)
	}
	if f := findings["compressed_columns"]; !slices.Equal(f.Objects, []string{"app.docs"}) {
		t.Errorf("the check reports %+v, want app.docs", f)
	}
	mustCopy(t, from, to)
	checkEqualRows(t, old.db, cluster.DB())
}
