package failover

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// requireRefusal requires that a stream ends with error 1236 before it has sent a text.
func (s stream) requireRefusal(t *testing.T, before, reason string) {
	t.Helper()
	err := s.readUntil(before)
	if e, ok := errors.AsType[*wire.Error](err); !ok || e.Code != wire.CodeCannotSendBinlog || !strings.Contains(e.Message, reason) {
		t.Fatalf("the stream ends with %v, want a refusal with %q", err, reason)
	}
}

func TestStreamWithoutCascadedRowsNeedsAcceptance(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	ctx := fixture.Timeout(t, 3*time.Minute)
	c := fixture.Start(t, drill.Options{Nodes: 1})
	run := func(args ...string) string {
		out, err := c.Run(ctx, args...)
		if err != nil {
			t.Fatal(err, out)
		}
		return out
	}
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE USER outside IDENTIFIED BY 'secret-1'",
		"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO outside", "CREATE TABLE shop.orders (id VARCHAR(20) PRIMARY KEY)",
		"CREATE TABLE shop.notes (id INT PRIMARY KEY, o VARCHAR(20), FOREIGN KEY (o) REFERENCES orders (id))",
		"CREATE TABLE shop.items (id INT PRIMARY KEY, o VARCHAR(20))",
		"INSERT INTO shop.orders VALUES ('restricted'), ('cascaded'), ('afterward')", "INSERT INTO shop.items VALUES (1, 'cascaded')"))
	port := c.Nodes[0].RW
	running := openStream(t, port)
	fixture.NoError(t, c.Exec(ctx, "DELETE FROM shop.orders WHERE id = 'restricted'"))
	fixture.NoError(t, running.readUntil("restricted"))

	fixture.NoError(t, c.Exec(ctx, "ALTER TABLE shop.items ADD CONSTRAINT owner FOREIGN KEY (o) REFERENCES shop.orders (id) ON DELETE CASCADE"))
	late, allowed := prepareStream(t, port), prepareStream(t, port)
	fixture.NoError(t, c.Exec(ctx, "DELETE FROM shop.orders WHERE id = 'cascaded'"))
	running.requireRefusal(t, "cascaded", "shop.items")
	openStream(t, c.Nodes[0].RO).requireRefusal(t, "cascaded", "'phxsql reader allow outside --accept missing_cascades'")
	newExternalReplica(t, c, port).verify(t)
	fixture.RunWithInput(t, fixture.Engine.Command(ctx, "mysqlbinlog", fixture.ClientArgs(t, c, port)[0], "--user=outside", "--password=secret-1",
		"--read-from-remote-server", late.file), "")

	run("reader", "allow", "outside", "--accept", "missing_cascades")
	if list := run("reader", "list"); !strings.Contains(list, "allowed to miss cascaded changes: outside") || strings.Contains(list, "LOG KEPT FOR") {
		t.Errorf("the list must show the acceptance, and no retention:\n%s", list)
	}
	allowed.request(t, 0)
	fixture.NoError(t, allowed.readUntil("cascaded"))
	if err := allowed.readUntil("no such text"); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	run("reader", "forget", "outside")

	// The log still lacks the item when the action has been dropped. A reader that starts later lacks nothing.
	testenv.Eventually(t, "the record of the action", func() bool { return strings.Contains(run("config", "history", "-o", "json"), "binlog.cascades") })
	fixture.NoError(t, c.Exec(ctx, "ALTER TABLE shop.items DROP FOREIGN KEY owner"))
	late.request(t, 7)
	late.requireRefusal(t, "cascaded", "shop.orders")
	testenv.Eventually(t, "the record of the drop", func() bool { return strings.Contains(run("config", "history", "-o", "json"), "through") })
	fresh := openStream(t, port)
	fixture.NoError(t, c.Exec(ctx, "DELETE FROM shop.orders WHERE id = 'afterward'"))
	fixture.NoError(t, fresh.readUntil("afterward"))
}
