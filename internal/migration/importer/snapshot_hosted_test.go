package importer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/hostedmysql"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// A distant server refuses the global read lock, and 40 tables are written all the time. Each
// snapshot must see exactly the transactions before its position, and no writer may fail.
func TestSnapshotOfBusyServerWithoutGlobalLock(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	service, err := hostedmysql.RDS.Launch(t.Context(), mysqltest.Series(t, hostedmysql.RDS.Series))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(service.Close)
	if err := errors.Join(service.SetParameter(t.Context(), "binlog_format", "ROW"), service.Server.Restart(t.Context())); err != nil {
		t.Fatal(err)
	}
	db := service.Server.DB
	run(t, db, "CREATE DATABASE app", "SET GLOBAL sync_binlog = 1, GLOBAL binlog_group_commit_sync_delay = 100000")
	var tables []string
	for i := range 40 {
		tables = append(tables, fmt.Sprintf("app.t%d", i))
		run(t, db, "CREATE TABLE "+tables[i]+" (id INT AUTO_INCREMENT PRIMARY KEY)")
	}
	config := mysql.NewConfig()
	config.Net, config.Addr = "tcp", service.Addr
	config.User, config.Passwd = hostedmysql.Admin, hostedmysql.Password
	from, err := OpenSource(testContext(t), config)
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	// The service's heartbeat commits too, so the binary log counts the insertions by their tables.
	inserted := func(before Position) (n int) {
		for _, e := range binlogEvents(t, db, Position{File: before.File, Offset: 4}, before) {
			if e[2] == "Table_map" && strings.Contains(e[5], "(app.") {
				n++
			}
		}
		return n
	}
	db.SetMaxIdleConns(len(tables))
	service.SetDelay(20 * time.Millisecond)
	writing, stop := context.WithCancel(testContext(t))
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for _, name := range tables {
		writers.Go(func() {
			for writing.Err() == nil {
				if _, err := db.ExecContext(testContext(t), "INSERT INTO "+name+" VALUES ()"); err != nil {
					t.Errorf("a writer failed: %v", err)
					return
				}
			}
		})
	}
	count := "SELECT (SELECT COUNT(*) FROM " + strings.Join(tables, ") + (SELECT COUNT(*) FROM ") + ")"
	for range 2 {
		s, err := from.awaitSnapshot(testContext(t), 3, func(s string) { t.Log(s) })
		if err != nil {
			t.Fatal(err)
		}
		want := inserted(s.at)
		for _, r := range s.readers {
			var rows int
			if err := r.QueryRowContext(testContext(t), count).Scan(&rows); err != nil || rows != want {
				t.Errorf("a reader sees %d rows, but %d insertions precede %+v (%v)", rows, want, s.at, err)
			}
		}
		t.Logf("%d readers after %d insertions, writers paused for %v", len(s.readers), want, s.writePause)
		s.close()
	}
}
