package migration

import (
	"context"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The test alters a table after the cut-over has run its checks, but before writes on the source
// server stop. The cut-over must also compare the rows of that altered table.
func TestCutOverComparesTablesAlteredAfterInitialChecks(t *testing.T) {
	fixture.Parallel(t)
	source := newSource(t, mysqltest.Template{Engine: mysqltest.Series(t, "5.7")}, "--skip-ssl")
	source.exec("CREATE DATABASE shop", importedTable, "INSERT INTO shop.t VALUES (1, 'a')")
	ports, err := netlab.FreePorts(netlab.Loopback(), 1)
	if err != nil {
		t.Fatal(err)
	}
	addr := net.JoinHostPort(netlab.Loopback(), strconv.Itoa(ports[0]))
	link := newFaultProxy(t, nil, addr, source.Addr)
	m := importFixture{t, fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease}), source}
	fixture.ImportPassword(m.c, "secret-1")
	m.run("import", "--from", "mover@"+addr)

	// A reset of the binary log blocks even a cut-over that does not compare rows.
	source.exec("RESET MASTER", "INSERT INTO shop.t VALUES (2, 'b')")
	m.refused("binary log was reset", "import", "finish", "--accept", "not_compared")
	m.sourceIsWritable()
	m.run("import", "abort")
	source.exec("DELETE FROM shop.t WHERE id = 2")
	m.run("import", "--from", "mover@"+addr)

	finish := func(late ...string) error {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		reached, release := link.hold("SET GLOBAL super_read_only = ON")
		done := make(chan error, 1)
		go func() { _, err := m.c.Run(ctx, "import", "finish"); done <- err }()
		select {
		case <-reached:
		case err := <-done:
			t.Fatalf("the cut-over has not stopped writes: %v", err)
		}
		source.exec(late...)
		release()
		return <-done
	}
	// The unlogged update simulates a value that the source server computes differently from the
	// cluster.
	err = finish("ALTER TABLE shop.t ADD c INT DEFAULT 1", "SET sql_log_bin = 0",
		"UPDATE shop.t SET c = 2", "SET sql_log_bin = 1", "RENAME TABLE shop.t TO shop.u")
	if err == nil || !strings.Contains(err.Error(), "shop.u: 1 row: id = 1") {
		t.Fatalf("the difference is not reported: %v", err)
	}
	m.sourceIsWritable()
	source.exec("UPDATE shop.u SET c = 3")
	if err := finish("ALTER TABLE shop.u ADD d INT DEFAULT 4"); err != nil {
		t.Fatal(err)
	}
	m.has("SELECT CONCAT(c, d) FROM shop.u", "34")
}
