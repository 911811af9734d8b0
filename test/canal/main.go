// Command canal reads the changes of a table from the binary log with go-mysql's canal library, as
// a Go application would. It prints the events that it receives, in the format that 'make test-compat'
// expects: one check and its result per line. With a database name and a binary log position as
// arguments, it instead prints all changes to that database from that position on; see follower.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/go-mysql-org/go-mysql/canal"
)

// runTimeout bounds a run.
const runTimeout = time.Minute

var errDone = errors.New("all rows received")

// rowPrinter prints and counts the changes of a table until it receives the row whose key is
// lastKey.
type rowPrinter struct {
	canal.DummyEventHandler
	n int
}

const lastKey = 99

func (r *rowPrinter) OnRow(e *canal.RowsEvent) error {
	if e.Table.Name != "canal" {
		return nil
	}
	r.n++
	fmt.Printf("by position, change %d\t%s %v\n", r.n, e.Action, e.Rows)
	if e.Rows[0][0] == int32(lastKey) {
		return errDone
	}
	return nil
}

func (r *rowPrinter) String() string { return "by position" }

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), runTimeout)
	defer cancel()
	var err error
	if len(os.Args) == 3 {
		err = follow(ctx, os.Args[1], os.Args[2])
	} else {
		err = run(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "canal:", err)
		os.Exit(1)
	}
}

func newConfig() *canal.Config {
	cfg := canal.NewDefaultConfig()
	cfg.Addr = os.Getenv("DB_ADDR")
	cfg.User = os.Getenv("DB_USER")
	cfg.Password = os.Getenv("DB_PASSWORD")
	cfg.Dump.ExecutionPath = "" // skip the initial mysqldump
	cfg.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	return cfg
}

func run(ctx context.Context) error {
	c, err := canal.NewCanal(newConfig())
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetEventHandler(&rowPrinter{})
	at, err := c.GetMasterPos()
	if err != nil {
		return err
	}
	for _, q := range []string{
		"REPLACE INTO readers.canal VALUES (1, 'one', 1.5, '2026-01-02 03:04:05', 'a,b', '{\"a\": 1}')", "UPDATE readers.canal SET b = 'ä' WHERE a = 1",
		"ALTER TABLE readers.canal ADD g INT DEFAULT 7",
		"INSERT INTO readers.canal (a, b) VALUES (2, NULL), (3, 'three')", "DELETE FROM readers.canal WHERE a < 3",
		"ALTER TABLE readers.canal DROP g", fmt.Sprintf("INSERT INTO readers.canal (a) VALUES (%d)", lastKey),
	} {
		if _, err := c.Execute(q); err != nil {
			return fmt.Errorf("%s: %w", q, err)
		}
	}
	done := make(chan error, 1)
	go func() { done <- c.RunFrom(at) }()
	select {
	case err := <-done:
		if errors.Is(err, errDone) {
			return nil
		}
		return fmt.Errorf("canal stopped before the last row: %w", err)
	case <-ctx.Done():
		return ctx.Err()
	}
}
