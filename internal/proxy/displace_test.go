package proxy

import (
	"database/sql"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestWritersDisplaceReadersAtSessionLimit(t *testing.T) {
	const limit = 12
	master, other, _ := tlsNodes(t, func(o *Options) { o.ServerSessions = func() int { return limit } })
	master.SetLocal(true, "")
	var readers []*sql.Conn
	for range limit {
		conn, err := openDB(t, master.ro, "blank", nil).Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		readers = append(readers, conn)
	}
	if _, err := readers[0].ExecContext(t.Context(), "BEGIN"); err != nil {
		t.Fatal(err)
	}
	requireRefusal := func(addr string) {
		t.Helper()
		if err := openDB(t, addr, "blank", nil).Ping(); !wire.HasCode(err, wire.CodeTooManyConnections) {
			t.Fatalf("a session beyond the limit has got %v", err)
		}
	}
	addWriters := func(n int) {
		var logins sync.WaitGroup
		for i := range n {
			db := openDB(t, []string{master.rw, other.rw}[i%2], "blank", nil)
			logins.Go(func() {
				if err := db.Ping(); err != nil {
					t.Errorf("a writer has got %v", err)
				}
			})
		}
		logins.Wait()
	}
	requireRefusal(master.ro)
	addWriters(limit - 1)
	if err := readers[0].PingContext(t.Context()); err != nil {
		t.Errorf("the reader in a transaction has got %v", err)
	}
	addWriters(1)
	requireRefusal(master.rw)
	for _, conn := range readers {
		if _, err := conn.ExecContext(t.Context(), "DO 1"); !wire.HasCode(err, wire.CodeConnectionAborted) {
			t.Errorf("a displaced reader has got %v", err)
		}
	}
}
