package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/lab/drill"
)

// progressInterval is how often the progress of an import is printed.
const progressInterval = 30 * time.Second

// runImport copies all data with 'phxsql import'. If the benchmark has writers, the cluster then
// keeps replicating from the source server.
func (b *bench) runImport(ctx context.Context) error {
	args := []string{"import", "--source", b.source.User + "@" + b.source.Addr, "--workers", fmt.Sprint(b.threads), "-o", "json"}
	if b.writers == 0 {
		args = append(args, "--copy-only")
	}
	cmd := exec.CommandContext(ctx, b.program, args...)
	cmd.Env = append(os.Environ(), "PHXSQL_CONFIG="+filepath.Join(b.dir, "c"))
	var stderr progress
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("phxsql import: %w: %s", err, stderr.all.Bytes())
	}
	var done struct{ Rows, Seconds float64 }
	if err := json.Unmarshal(out, &done); err != nil {
		return fmt.Errorf("phxsql import: %w", err)
	}
	fmt.Printf("           copied %.0f rows in %.1f s: %.0f rows/s, %.1f MiB/s\n", done.Rows, done.Seconds, done.Rows/done.Seconds, b.size/done.Seconds)
	return nil
}

// progress collects the output of an import, and periodically prints its progress.
type progress struct {
	all     bytes.Buffer
	printed time.Time
}

func (p *progress) Write(text []byte) (int, error) {
	if bytes.HasPrefix(text, []byte("rows: ")) && time.Since(p.printed) > progressInterval {
		p.printed = time.Now()
		fmt.Printf("           %s", text)
	}
	return p.all.Write(text)
}

// finish waits until the import has compared all rows with the source server and found them equal.
// It then runs 'phxsql import finish', which moves writes from the source server to the cluster.
func (b *bench) finish(ctx context.Context, w *writers) error {
	began, printed := time.Now(), time.Now()
	var rows int64
	var mismatch error // ends the wait, because a finished comparison is final
	if err := drill.Eventually(ctx, func() error {
		st, err := api.GetFollowStatus.Call(ctx, b.cluster.API())
		if err != nil {
			return err
		}
		c := st.Compared
		if c != nil && time.Since(printed) > progressInterval {
			printed = time.Now()
			fmt.Printf("           %d rows of about %d compared; %v behind; %s\n", c.Rows, c.RowsTotal, time.Duration(st.Lag), c.Problem)
		}
		if c == nil || c.Done.IsZero() {
			return fmt.Errorf("not all rows are compared: %+v, %+v", c, st.Problem)
		}
		if len(c.Differ) > 0 || len(c.Skipped) > 0 {
			mismatch = fmt.Errorf("rows differ, or are not compared: %+v", c)
		}
		rows = c.Rows
		return nil
	}); err != nil {
		return err
	}
	if mismatch != nil {
		return mismatch
	}
	took := time.Since(began).Seconds()
	fmt.Printf("           all %d rows compared under writes in %.1f s: %.0f rows/s\n", rows, took, float64(rows)/took)
	if _, err := b.cluster.Run(ctx, "import", "finish"); err != nil {
		return err
	}
	return w.end(true)
}
