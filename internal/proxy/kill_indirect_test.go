package proxy

import (
	"context"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A node can read a CREATE PROCEDURE from the log later than its client gets the response.
func TestKillInProcedureIsNoticedRightAfterItsDefinition(t *testing.T) {
	const definition = "CREATE PROCEDURE fresh.stop() KILL QUERY 2000000000"
	s := realMysqld(t)
	s.exec(t, "CREATE DATABASE fresh")
	s.exec(t, "CREATE USER fresh@localhost IDENTIFIED BY 'fresh'")
	s.exec(t, "GRANT ALL ON fresh.* TO fresh@localhost")
	t.Cleanup(func() {
		s.exec(t, "DROP DATABASE fresh")
		s.exec(t, "DROP USER fresh@localhost")
	})
	var catalog *programs.Catalog
	catalog = programs.New(programs.Source{
		Load: func(context.Context) ([]sqladmin.Program, error) { return nil, nil },
		CatchUp: func(context.Context) error {
			catalog.Observe(definition, sqltext.Mode{})
			return nil
		},
	})
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	go func() {
		catalog.Run(ctx)
		close(stopped)
	}()
	testenv.Eventually(t, "a complete catalog", func() bool {
		_, complete := catalog.Effects(nil)
		return complete
	})
	stop()
	<-stopped
	n, _ := masterNode(t, func(opt *Options) {
		s.withTracking(t, opt)
		opt.Programs = catalog
	})
	conn, err := openDB(t, n.rw, "fresh", func(c *mysql.Config) { c.Passwd, c.DBName = "fresh", "fresh" }).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	err = table.Exec(t.Context(), conn, definition, "CALL fresh.stop")
	if err == nil || !strings.Contains(err.Error(), "send KILL as a query of its own") {
		t.Errorf("the call has ended with %v", err)
	}
}
