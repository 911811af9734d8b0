package importer

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// newCluster starts a server that acts as a cluster's read-write port.
func newCluster(t *testing.T) (*mysql.Config, *mysqld.Server) {
	t.Helper()
	s := managed.StartWritable(t, mysqld.Config{BufferPool: 64 << 20, Options: map[string]string{"max_allowed_packet": "256M"}})
	c := mysql.NewConfig()
	c.Net, c.Addr = "unix", s.Socket()
	c.User, c.Passwd = s.Agent()
	return c, s
}

// sourceServer is a plain MySQL server that PhxSQL does not manage.
type sourceServer struct {
	*mysql.Config
	db     *sql.DB
	server *mysqltest.Server
}

func startSource(t *testing.T, options ...string) *sourceServer {
	t.Helper()
	return startSeries(t, "", options...)
}

// startSeries starts a source server of a MySQL series such as "5.7", or of the default engine.
func startSeries(t *testing.T, series string, options ...string) *sourceServer {
	t.Helper()
	var template mysqltest.Template
	if series != "" {
		template.Engine = mysqltest.Series(t, series)
	}
	args := []string{"--server-id=7", "--log-bin=old", "--max-allowed-packet=1G", "--secure-file-priv=", "--performance-schema=ON"}
	s := mysqltest.Start(t, mysqltest.Options{Template: template, TCP: true, Args: append(args, options...)})
	o := &sourceServer{Config: mysql.NewConfig(), db: s.DB, server: s}
	o.User = "root"
	o.Net = "unix"
	o.Addr = s.Socket
	return o
}

func run(t *testing.T, db *sql.DB, queries ...string) {
	t.Helper()
	conn, err := db.Conn(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, q := range queries {
		if _, err := conn.ExecContext(testContext(t), q); err != nil {
			t.Fatalf("%.300s: %v", q, err)
		}
	}
}

// openBoth connects to the source server and the cluster as an import does.
func openBoth(t *testing.T, old *sourceServer, cluster *mysql.Config) (*Source, *Cluster) {
	t.Helper()
	o, err := OpenSource(testContext(t), old.Config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { o.Close() })
	c, err := OpenCluster(cluster)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return o, c
}

func testOptions(t *testing.T) Options {
	return Options{Workers: 3, OnProgress: func(Progress) {}, OnMessage: func(s string) { t.Log(s) }}
}

// checkEqualRows compares all rows of all tables, value by value.
func checkEqualRows(t *testing.T, old, cluster *sql.DB) {
	t.Helper()
	tables, err := table.Strings(testContext(t), old, "SELECT table_schema, table_name FROM information_schema.tables "+
		"WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ("+systemSchemas+")")
	if err != nil || len(tables) == 0 {
		t.Fatalf("there are %d tables, %v", len(tables), err)
	}
	for _, name := range tables {
		there, here := rowsOf(t, old, name), rowsOf(t, cluster, name)
		if slices.Equal(there, here) {
			continue
		}
		t.Errorf("%v has %d rows on the source and %d in the cluster", name, len(there), len(here))
		for i := range min(len(there), len(here)) {
			if there[i] != here[i] {
				t.Errorf("source %.3000q, cluster %.3000q", there[i], here[i])
				break
			}
		}
	}
}

func rowsOf(t *testing.T, db *sql.DB, name []string) []string {
	t.Helper()
	conn, err := db.Conn(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	defer reconnect.Discard(conn)
	for _, q := range []string{"SET SESSION time_zone = '+00:00'", "SET SESSION character_set_results = binary"} {
		if _, err := conn.ExecContext(testContext(t), q); err != nil {
			t.Fatal(err)
		}
	}
	columns, err := table.Strings(testContext(t), conn,
		"SELECT column_name, data_type FROM information_schema.columns WHERE table_schema = ? AND table_name = ? ORDER BY ordinal_position", name[0], name[1])
	if err != nil {
		t.Fatal(err)
	}
	var read []string
	for _, c := range columns {
		switch strings.ToLower(c[1]) {
		case "float", "double": // read as a number, because older servers format some values differently
			read = append(read, sqltext.Name(c[0])+" + 0E0")
		default:
			read = append(read, strings.ReplaceAll("COALESCE(IF(LENGTH(?) > 1000000, CONCAT(LENGTH(?), ' ', CRC32(?)), HEX(CONCAT(?))), 'NULL')", "?",
				sqltext.Name(c[0])))
		}
	}
	rows, err := table.Strings(testContext(t), conn, "SELECT "+strings.Join(read, ", ")+" FROM "+sqltext.Name(name[0])+"."+sqltext.Name(name[1]))
	if err != nil {
		t.Fatalf("%v: %v", name, err)
	}
	var all []string
	for _, r := range rows {
		all = append(all, fmt.Sprint(r))
	}
	slices.Sort(all)
	return all
}
