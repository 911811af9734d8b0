// Command importbench measures how fast a running MySQL server is migrated into a cluster of three
// nodes: with 'phxsql import', with mysqldump piped into mysql, and with mydumper and myloader. The
// methods run one after the other, on the same machine and with the same data.
//
//	go run ./test/importbench -size 1024 -ways import,mysqldump,mydumper
//
// With -writers, applications write to the source server continuously. The import then continues
// through the cut-over, all rows are compared, and the writers' pause is reported.
package main

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testtools"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/test/mysqlsuite"
)

// bufferPool is the buffer pool size of the source server and of each member. It must not be much
// smaller than the data, or disk speed would dominate the results.
const bufferPool = "1G"

type bench struct {
	dir        string
	install    install.Install
	program    string
	source     mysqlsuite.Server
	stopSource func()
	db         *sql.DB
	cluster    *drill.Cluster
	threads    int
	writers    int
	rows       int     // number of rows in each table
	size       float64 // size of the data in MiB, without indexes
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	size := flag.Int("size", 256, "MiB of rows")
	nodes := flag.Int("nodes", 3, "members of the cluster")
	threads := flag.Int("threads", 4, "sessions of import and myloader")
	writers := flag.Int("writers", 0, "sessions that write to the source server meanwhile")
	ways := flag.String("ways", "import,mysqldump,mydumper", "the methods to measure, in this order")
	flag.Parse()
	b := &bench{threads: *threads, writers: *writers}
	err := b.start(ctx, *nodes, *size)
	for method := range strings.SplitSeq(*ways, ",") {
		if err == nil {
			err = b.measure(ctx, method)
		}
	}
	b.close()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func (b *bench) start(ctx context.Context, nodes, size int) (err error) {
	if b.dir, err = os.MkdirTemp("", "phxib"); err != nil {
		return err
	}
	if b.install, err = install.Ensure(ctx, install.Options{Progress: func(l string) { fmt.Println(l) }}); err != nil {
		return err
	}
	b.program = filepath.Join(b.dir, "phxsql")
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", b.program, "github.com/phxsql/phxsql/cmd/phxsql").CombinedOutput(); err != nil {
		return fmt.Errorf("build phxsql: %w: %s", err, out)
	}
	if b.source, b.stopSource, err = mysqlsuite.StartSingle(ctx, b.install, filepath.Join(b.dir, "old"),
		"--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0", "--innodb-redo-log-capacity=1G", "--innodb-buffer-pool-size="+bufferPool); err != nil {
		return err
	}
	if b.db, err = sql.Open("mysql", b.source.User+"@tcp("+b.source.Addr+")/"); err != nil {
		return err
	}
	if err := b.fill(ctx, size); err != nil {
		return err
	}
	if b.cluster, err = drill.New(drill.Options{Dir: filepath.Join(b.dir, "c"), Program: b.program, Nodes: nodes,
		BufferPool: bufferPool + "iB", Extra: "[consensus]\nlease = \"3s\"\n"}); err != nil {
		return err
	}
	return b.cluster.Start(ctx)
}

func (b *bench) close() {
	if b.cluster != nil {
		b.cluster.Close()
	}
	if b.stopSource != nil {
		b.stopSource()
	}
	if b.dir != "" {
		_ = os.RemoveAll(b.dir)
	}
}

// measure migrates all data with one method, prints the duration, and drops the data from the
// cluster again.
func (b *bench) measure(ctx context.Context, method string) error {
	master, err := b.cluster.Master(ctx)
	if err != nil {
		return err
	}
	w := startWriters(ctx, b.writers, b.rows, b.db, func() (*sql.DB, error) { return b.cluster.Open(master.RW, "") })
	defer w.stop()
	began, used := time.Now(), cpuTime()
	switch method {
	case "import":
		err = b.runImport(ctx)
	case "mysqldump":
		err = b.mysqldump(ctx, master.RW)
	case "mydumper":
		err = b.mydumper(ctx, master.RW)
	default:
		return fmt.Errorf("unknown method %q", method)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	took := time.Since(began)
	follows := b.writers > 0 && method == "import"
	if follows {
		err = b.awaitReplicated(ctx)
	} else {
		err = b.awaitFollowers(ctx, master.RW)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	all := time.Since(began)
	fmt.Printf("%-10s %6.1f s; on all members after %6.1f s: %6.1f MiB/s; %6.1f s of processor time\n", method,
		took.Seconds(), all.Seconds(), b.size/all.Seconds(), (cpuTime() - used).Seconds())
	if follows {
		err = b.finish(ctx, w)
	} else if b.writers > 0 {
		err = w.end(false)
	}
	if err == nil && (follows || b.writers == 0) {
		err = b.compare(ctx, master.RW)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	if _, err := b.db.ExecContext(ctx, "SET GLOBAL read_only = OFF"); err != nil {
		return err
	}
	if err := b.cluster.Exec(ctx, "DROP DATABASE shop"); err != nil {
		return err
	}
	return b.cluster.WaitHealthy(ctx)
}

// awaitFollowers waits until all members have applied the master's transactions.
func (b *bench) awaitFollowers(ctx context.Context, master string) error {
	var executed string
	for _, addr := range append([]string{master}, b.readOnlyPorts()...) {
		db, err := b.cluster.Open(addr, "")
		if err != nil {
			return err
		}
		if executed == "" {
			err = db.QueryRowContext(ctx, "SELECT @@GLOBAL.gtid_executed").Scan(&executed)
		} else {
			err = db.QueryRowContext(ctx, "SELECT WAIT_FOR_EXECUTED_GTID_SET(?)", executed).Scan(new(int))
		}
		if err = errors.Join(err, db.Close()); err != nil {
			return err
		}
	}
	return nil
}

// awaitReplicated writes a row to the source server, and waits until all members have applied it.
func (b *bench) awaitReplicated(ctx context.Context) error {
	if _, err := b.db.ExecContext(ctx, "INSERT INTO shop.arrived VALUES ()"); err != nil {
		return err
	}
	for _, addr := range b.readOnlyPorts() {
		db, err := b.cluster.Open(addr, "")
		if err != nil {
			return err
		}
		err = drill.Eventually(ctx, func() error { return db.QueryRowContext(ctx, "SELECT id FROM shop.arrived LIMIT 1").Scan(new(int)) })
		if err = errors.Join(err, db.Close()); err != nil {
			return err
		}
	}
	return nil
}

// readOnlyPorts returns the read-only ports of all members.
func (b *bench) readOnlyPorts() []string {
	var all []string
	for _, n := range b.cluster.Nodes {
		all = append(all, n.RO)
	}
	return all
}

// compare checks that the copied tables have the same checksums as the source tables, so that no
// method can appear faster by copying less.
func (b *bench) compare(ctx context.Context, addr string) error {
	to, err := b.cluster.Open(addr, "")
	if err != nil {
		return err
	}
	defer to.Close()
	for i := range tables {
		var onSource, onCluster int64
		query := fmt.Sprintf("CHECKSUM TABLE shop.orders%d", i)
		if err := b.db.QueryRowContext(ctx, query).Scan(new(string), &onSource); err != nil {
			return err
		}
		if err := to.QueryRowContext(ctx, query).Scan(new(string), &onCluster); err != nil {
			return err
		}
		if onCluster != onSource {
			return fmt.Errorf("%s: %d on the source, %d in the cluster", query, onSource, onCluster)
		}
	}
	return nil
}

// writeOptionFiles writes the client option files for the source server and for the cluster, and
// returns their paths.
func (b *bench) writeOptionFiles(addr string) (old, to string, err error) {
	write := func(name, addr, user, password string) (string, error) {
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			return "", err
		}
		path := filepath.Join(b.dir, name)
		return path, os.WriteFile(path, fmt.Appendf(nil, "[client]\nhost=%s\nport=%s\nprotocol=tcp\nuser=%s\npassword=%s\n", host, port, user, password), 0o600)
	}
	if old, err = write("old.cnf", b.source.Addr, b.source.User, ""); err != nil {
		return "", "", err
	}
	to, err = write("new.cnf", addr, b.cluster.User, b.cluster.Password)
	return old, to, err
}

func (b *bench) mysqldump(ctx context.Context, addr string) error {
	old, to, err := b.writeOptionFiles(addr)
	if err != nil {
		return err
	}
	dump := b.install.Command(ctx, "mysqldump", "--defaults-file="+old, "--single-transaction", "--set-gtid-purged=OFF", "--databases", "shop")
	load := b.install.Command(ctx, "mysql", "--defaults-file="+to)
	dump.Stderr, load.Stderr = os.Stderr, os.Stderr
	if load.Stdin, err = dump.StdoutPipe(); err != nil {
		return err
	}
	if err := dump.Start(); err != nil {
		return err
	}
	if err := load.Run(); err != nil {
		return err
	}
	return dump.Wait()
}

func (b *bench) mydumper(ctx context.Context, addr string) error {
	tool, err := testtools.FetchTool(ctx, "mydumper")
	if err != nil {
		return err
	}
	old, to, err := b.writeOptionFiles(addr)
	if err != nil {
		return err
	}
	out := filepath.Join(b.dir, "dump")
	defer os.RemoveAll(out)
	threads := fmt.Sprint(b.threads)
	if text, err := tool.Command(ctx, "--defaults-file="+old, "--threads="+threads,
		"--rows=50000", "--database=shop", "--outputdir="+out).CombinedOutput(); err != nil {
		return fmt.Errorf("mydumper: %w: %s", err, text)
	}
	loader := tool
	loader.Path = filepath.Join(filepath.Dir(tool.Path), "myloader")
	if text, err := loader.Command(ctx, "--defaults-file="+to, "--threads="+threads, "--enable-binlog", "--directory="+out).CombinedOutput(); err != nil {
		return fmt.Errorf("myloader: %w: %s", err, text)
	}
	return nil
}
