package proxy

import (
	"context"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A client can call a new routine before its node has read the routine's definition from the log.
// If an argument is SQL text that writes to the mysql schema, and the routine executes that text,
// the call must still be refused. A routine that uses the text only as data may be called.
func TestWriteToSystemSchemaThroughNewRoutineIsRefused(t *testing.T) {
	server := realMysqld(t)
	definitions := []string{
		"CREATE PROCEDURE IF NOT EXISTS t.runs(s TEXT) BEGIN SET @s = s; PREPARE s FROM @s; EXECUTE s; END",
		"CREATE PROCEDURE IF NOT EXISTS t.measures(s TEXT) DO LENGTH(s)",
	}
	var catalog *programs.Catalog
	var lagging sync.Mutex
	var unread []string
	catalog = programs.New(programs.Source{
		Load: func(context.Context) ([]sqladmin.Program, error) { return nil, nil },
		CatchUp: func(context.Context) error {
			lagging.Lock()
			defer lagging.Unlock()
			for _, text := range unread {
				catalog.Observe(text, sqltext.Mode{})
			}
			return nil
		},
	})
	loading, loaded := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	go func() { catalog.Run(loading); close(stopped) }()
	if _, err := catalog.EffectsSince(t.Context(), new(statement.NameSet), past); err != nil {
		t.Fatal(err)
	}
	loaded()
	<-stopped
	for _, text := range definitions {
		server.exec(t, text)
	}
	lagging.Lock()
	unread = definitions
	lagging.Unlock()

	opt := testOptions(server.socket)
	opt.Key = server.key
	server.withTracking(t, &opt)
	opt.Programs = catalog
	n := startNode(t, opt)
	n.SetRoute(Local())
	db := openDB(t, n.rw, "sha2", nil)
	const argument = `("DELETE FROM mysql.db WHERE FALSE")`
	if _, err := db.ExecContext(t.Context(), "CALL t.runs"+argument); !wire.HasCode(err, 1142) {
		t.Errorf("a routine with dynamic SQL: %v", err)
	}
	if _, err := db.ExecContext(t.Context(), "CALL t.measures"+argument); err != nil {
		t.Errorf("a routine without dynamic SQL: %v", err)
	}
}
