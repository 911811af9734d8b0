package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testtools"
	"github.com/phxsql/phxsql/internal/lab/drill"
)

// backups compares the backup and restore times of a cluster with those of mysqldump and mydumper,
// and measures the effect of a running backup on commit latency.
type backups struct {
	*environment
	size  int64 // size of the data, in bytes
	s     *phxsql
	key   string
	times map[string]*toolResult
}

// toolResult holds one tool's backup and restore times, and the size of its backup.
type toolResult struct {
	backup, restore time.Duration
	bytes           int64
}

const (
	phxsqlTool   = "phxsql"
	dumpTool     = "mysqldump"
	mydumperTool = "mydumper"
	// chunkRows is the number of rows that each transaction of fill inserts.
	chunkRows = 50_000
	rowBytes  = 230 // approximate size on disk
	// backupTimeout limits the whole backup benchmark.
	backupTimeout    = 2 * time.Hour
	baselineDuration = 15 * time.Second
)

func runBackups(ctx context.Context, e *environment) error {
	size := int64(e.backup)
	b := &backups{environment: e, times: map[string]*toolResult{phxsqlTool: {}, dumpTool: {}, mydumperTool: {}}}
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	// Use a one-node cluster to compare the backup tools. Loading the test data into it is three
	// times as fast as with three nodes, and the backup has the same size.
	if err := b.runSteps(ctx, "alone", size, b.backUp, b.restore, b.dump, b.runMydumper); err != nil {
		return err
	}
	b.report()
	return b.runSteps(ctx, phxsqlTool, size/10, b.backUp, b.measureCommitLatency)
}

// runSteps starts a cluster, loads size bytes of data and runs the steps in order.
func (b *backups) runSteps(ctx context.Context, name string, size int64, steps ...func(context.Context) error) error {
	sys, err := b.start(ctx, name)
	if err != nil {
		return err
	}
	defer sys.close()
	b.s, b.size = sys.(*phxsql), size
	for n, step := range append([]func(context.Context) error{b.fill}, steps...) {
		began := time.Now()
		if err := step(ctx); err != nil {
			return err
		}
		fmt.Printf("%s: step %d of %d in %v\n", name, n+1, len(steps)+1, time.Since(began).Round(time.Second))
	}
	return nil
}

// fill inserts rows that resemble sysbench's rows. Neighboring rows differ from each other.
func (b *backups) fill(ctx context.Context) error {
	digits := func(n int) string {
		return "CONCAT_WS('-'" + strings.Repeat(", LPAD(FLOOR(RAND() * 1e11), 11, '0')", n) + ")"
	}
	columns := " (id BIGINT AUTO_INCREMENT PRIMARY KEY, k INT NOT NULL, c CHAR(120) NOT NULL, pad CHAR(60) NOT NULL"
	err := b.s.c.Exec(ctx,
		"CREATE TABLE sbtest.seed"+columns+")", "CREATE TABLE sbtest.rows1"+columns+", KEY (k))", "CREATE TABLE sbtest.watch"+columns+")",
		"SET SESSION cte_max_recursion_depth = 1000000",
		fmt.Sprintf("INSERT INTO sbtest.seed (k, c, pad) WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < %d) "+
			"SELECT /*+ SET_VAR(cte_max_recursion_depth = 1000000) */ FLOOR(RAND() * 1e9), %s, %s FROM n",
			chunkRows, digits(10), digits(5)))
	for filled := int64(0); err == nil && filled < b.size; filled += chunkRows * rowBytes {
		err = b.s.c.Exec(ctx, "INSERT INTO sbtest.rows1 (k, c, pad) "+
			"SELECT FLOOR(RAND() * 1e9), CONCAT(SUBSTRING(c, 12 * (k % 9) + 1), LEFT(c, 12 * (k % 9))), REVERSE(pad) FROM sbtest.seed")
	}
	return errors.Join(err, b.s.drain(ctx))
}

// enable turns backups on, and waits for the first one.
func (b *backups) enable(ctx context.Context) error {
	target := b.target()
	if err := os.Mkdir(target, 0o700); err != nil {
		return err
	}
	b.key = filepath.Join(filepath.Dir(target), "backup.key")
	out, err := b.s.c.Run(ctx, "backup", "key", b.key)
	if err != nil {
		return err
	}
	_, public, _ := strings.Cut(out, "backup.public_key ")
	public, _, _ = strings.Cut(public, " ")
	if _, err := b.s.c.Run(ctx, "config", "set", "backup.verify", "0s", "backup.public_key", public, "backup.target", target); err != nil {
		return err
	}
	return b.awaitCopy(ctx, time.Time{})
}

// backUp enables backups, and measures the duration of an unthrottled full backup. It times the
// second backup, because the first one also has to wait until the whole replicated log is backed
// up.
func (b *backups) backUp(ctx context.Context) error {
	if _, err := b.s.c.Run(ctx, "config", "set", "copy.rate", "10GiB"); err != nil {
		return err
	}
	if err := b.enable(ctx); err != nil {
		return err
	}
	first, err := sizeOf(b.target())
	if err != nil {
		return err
	}
	took, err := b.copyNow(ctx)
	if err != nil || b.times[phxsqlTool].backup != 0 {
		return err
	}
	both, err := sizeOf(b.target())
	*b.times[phxsqlTool] = toolResult{backup: took, bytes: both - first}
	return err
}

// target returns the cluster's backup directory.
func (b *backups) target() string { return filepath.Join(b.s.dir, "target") }

// copyNow takes a full backup and returns how long it took.
func (b *backups) copyNow(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	if _, err := b.s.c.Run(ctx, "backup", "now"); err != nil {
		return 0, err
	}
	err := b.awaitCopy(ctx, began)
	return time.Since(began), err
}

// awaitCopy waits for a full backup that completed after the given time.
func (b *backups) awaitCopy(ctx context.Context, after time.Time) error {
	return drill.Eventually(ctx, func() error {
		st, err := b.s.c.Status(ctx)
		if err != nil {
			return err
		}
		for _, m := range st.Members {
			if m.Backup != nil && m.Backup.LastFullBackup.After(after) && m.Backup.FullBackupProgress == nil {
				return nil
			}
		}
		return errors.New("the copy is not complete")
	})
}

func sizeOf(dir string) (bytes int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		st, err := d.Info()
		if err == nil {
			bytes += st.Size()
		}
		return err
	})
	return bytes, err
}

// measureCommitLatency measures the latency of small transactions. It alternates between periods
// without a backup and periods with a backup running at the default rate.
func (b *backups) measureCommitLatency(ctx context.Context) error {
	if _, err := b.s.c.Run(ctx, "config", "unset", "copy.rate"); err != nil {
		return err
	}
	var without, with []time.Duration
	for range b.rounds {
		quiet, err := b.commitP99(ctx, func() error { <-time.After(baselineDuration); return nil }) // this wait sets the length of the baseline measurement
		if err != nil {
			return err
		}
		busy, err := b.commitP99(ctx, func() error { _, err := b.copyNow(ctx); return err })
		if err != nil {
			return err
		}
		fmt.Printf("p99 of a commit: %v, with a backup %v\n", quiet, busy)
		without, with = append(without, quiet), append(with, busy)
	}
	slices.Sort(without)
	slices.Sort(with)
	q, w := without[len(without)/2], with[len(with)/2]
	fmt.Printf("p99 of a commit, medians of %d: %v without a backup, %v with one: x%.2f\n", b.rounds, q, w, float64(w)/float64(q))
	return nil
}

// commitP99 returns the 99th percentile of the commit latency while the given function runs.
func (b *backups) commitP99(ctx context.Context, do func() error) (time.Duration, error) {
	var mu sync.Mutex
	var took []time.Duration
	var wg sync.WaitGroup
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for range 4 {
		db, err := b.s.c.Open(b.s.master.RW, "sbtest")
		if err != nil {
			return 0, err
		}
		db.SetMaxOpenConns(1)
		wg.Go(func() {
			defer db.Close()
			for ctx.Err() == nil {
				began := time.Now()
				_, err := db.ExecContext(ctx, "INSERT INTO watch (k, c, pad) VALUES (1, 'c', 'pad')")
				mu.Lock()
				if err == nil {
					took = append(took, time.Since(began))
				}
				mu.Unlock()
			}
		})
	}
	err := do()
	stop()
	wg.Wait()
	if err == nil && len(took) == 0 {
		err = errors.New("nothing was committed")
	}
	if err != nil {
		return 0, err
	}
	slices.Sort(took)
	return took[len(took)*99/100], nil
}

func (b *backups) restore(ctx context.Context) error {
	dir := filepath.Join(b.dir, "restored")
	defer os.RemoveAll(dir)
	began := time.Now()
	_, err := b.s.c.Run(ctx, "restore", "--from", b.target(), "--latest", "--key-file", b.key, "--dir", dir)
	b.times[phxsqlTool].restore = time.Since(began)
	return err
}

// clientArgs returns the options that connect a client program to a system's master.
func clientArgs(sys system) []string {
	host, port, user, password := sys.address()
	return []string{"--host=" + host, "--port=" + port, "--user=" + user, "--password=" + password}
}

// measure runs a program and stores its elapsed time in *into.
func measure(cmd *exec.Cmd, into *time.Duration) error {
	var output strings.Builder
	if cmd.Stdout == nil {
		cmd.Stdout = &output
	}
	cmd.Stderr = &output
	began := time.Now()
	err := cmd.Run()
	*into = time.Since(began)
	if err != nil {
		return fmt.Errorf("run %s: %w: %s", cmd.Path, err, tail([]byte(output.String())))
	}
	return nil
}

// withEmptyServer starts a new, empty server, passes it to the given function, and then removes the
// server.
func (b *backups) withEmptyServer(ctx context.Context, load func(sys system) error) error {
	sys, err := b.start(ctx, "standalone")
	if err != nil {
		return err
	}
	defer sys.close()
	return load(sys)
}

func (b *backups) dump(ctx context.Context) error {
	name := filepath.Join(b.dir, "dump.sql")
	defer os.Remove(name)
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	w := b.times[dumpTool]
	cmd := b.install.Command(ctx, "mysqldump", append(clientArgs(b.s), "--single-transaction", "--set-gtid-purged=OFF", "--no-tablespaces", "sbtest")...)
	cmd.Stdout = f
	if err := measure(cmd, &w.backup); err != nil {
		return err
	}
	if w.bytes, err = f.Seek(0, 1); err != nil {
		return err
	}
	return b.withEmptyServer(ctx, func(sys system) error {
		if _, err := f.Seek(0, 0); err != nil {
			return err
		}
		cmd := b.install.Command(ctx, "mysql", append(clientArgs(sys), "--init-command=SET sql_log_bin = 0", "sbtest")...)
		cmd.Stdin = f
		return measure(cmd, &w.restore)
	})
}

func (b *backups) runMydumper(ctx context.Context) error {
	tool, err := testtools.FetchTool(ctx, mydumperTool)
	if err != nil {
		return err
	}
	dir := filepath.Join(b.dir, "dump")
	defer os.RemoveAll(dir)
	w := b.times[mydumperTool]
	args := []string{"--threads=2", "--database=sbtest"}
	if err := measure(tool.Command(ctx, append(clientArgs(b.s), append(args, "--outputdir="+dir,
		"--rows=500000", "--trx-consistency-only", "--no-locks")...)...), &w.backup); err != nil {
		return err
	}
	if w.bytes, err = sizeOf(dir); err != nil {
		return err
	}
	tool.Path = filepath.Join(filepath.Dir(tool.Path), "myloader")
	return b.withEmptyServer(ctx, func(sys system) error {
		return measure(tool.Command(ctx, append(clientArgs(sys), append(args, "--directory="+dir)...)...), &w.restore)
	})
}

func (b *backups) report() {
	fmt.Printf("\n%d MiB of data\n\n| | backup | restore | in the store | backup / phxsql | restore / phxsql |\n| --- | --- | --- | --- | --- | --- |\n",
		b.size>>20)
	own := b.times[phxsqlTool]
	for _, name := range []string{phxsqlTool, dumpTool, mydumperTool} {
		w := b.times[name]
		fmt.Printf("| %s | %.0f s | %.0f s | %d MiB | %.2f | %.2f |\n", name, w.backup.Seconds(), w.restore.Seconds(), w.bytes>>20,
			w.backup.Seconds()/own.backup.Seconds(), w.restore.Seconds()/own.restore.Seconds())
	}
}
