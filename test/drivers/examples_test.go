package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const connectingPage = "../../docs/deploy/connecting.md"

var (
	// comment matches the comments in the manual's examples, which differ between the translations.
	comment = regexp.MustCompile(`(?m)\s*(# |// |""").*$`)
	// exampleMark matches the placeholder line in a testdata program where an example is inserted.
	exampleMark = regexp.MustCompile(`(?m)^(#|//) EXAMPLE$`)
)

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	fixture.NoError(t, err)
	return string(b)
}

// example returns a code block from the manual's page "Connecting", selected by its heading and its
// programming language.
func example(t *testing.T, heading, language string) string {
	t.Helper()
	return testenv.BlocksUnder(t, connectingPage, heading, language)[0]
}

// Only the English page's examples are run, so the translation must have the same ones.
func TestTranslationHasTheSameExamples(t *testing.T) {
	code := func(page string) (list []string) {
		for _, block := range testenv.Blocks(t, page) {
			list = append(list, block.Language+"\n"+comment.ReplaceAllString(block.Text, ""))
		}
		return list
	}
	if d := cmp.Diff(code(connectingPage), code("../../docs/zh-CN/connecting.md")); d != "" {
		t.Errorf("the examples differ (-English +Chinese):\n%s", d)
	}
}

// examples builds client programs from the examples on the manual's page "Connecting", and runs
// them against a cluster. Each program inserts consecutively numbered rows into shop.entries, and
// prints its results in the format that main.go describes.
type examples struct {
	t       *testing.T
	cluster *drill.Cluster
	dir     string
	clients int // the number of clients started so far
}

func newExamples(t *testing.T, c *drill.Cluster) *examples {
	e := &examples{t: t, cluster: c, dir: filepath.Join(t.TempDir(), "clients")}
	fixture.NoError(t, prepare(t.Context(), e.dir))
	// The table has no unique key on (client, id), so a write that is applied twice leaves two
	// rows.
	fixture.NoError(t, c.Exec(t.Context(), "CREATE DATABASE shop",
		"CREATE TABLE shop.entries (n BIGINT AUTO_INCREMENT PRIMARY KEY, client INT, id BIGINT)",
		strings.Replace(example(t, "Retrying transactions", "sql"), "TABLE ", "TABLE shop.", 1)))
	return e
}

// write stores a file, and returns its path.
func (e *examples) write(name, text string) string {
	path := filepath.Join(e.dir, name)
	fixture.NoError(e.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// program returns a program from testdata with the given code in it.
func (e *examples) program(name, code string) string {
	return exampleMark.ReplaceAllLiteralString(read(e.t, "testdata/"+name), code)
}

func (e *examples) build(args ...string) {
	if out, err := exec.CommandContext(e.t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
		e.t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// goExample builds a client from the manual's example for go-sql-driver. The argument hosts
// replaces the example's host names with the test's addresses.
func (e *examples) goExample(hosts *strings.Replacer) driver {
	path := filepath.Join(e.dir, "open")
	e.build("go", "build", "-o", path, e.write("open.go", e.program("open.go.txt", hosts.Replace(example(e.t, "go-sql-driver", "go")))))
	return driver{name: "go-sql-driver", program: []string{path}}
}

func (e *examples) retryExample(hosts *strings.Replacer) driver {
	code := hosts.Replace(example(e.t, "PyMySQL", "python")) + example(e.t, "Retrying transactions", "python")
	return driver{name: "run_once", program: []string{"/usr/bin/python3", e.write("retry.py", e.program("retry.py", code))}}
}

// all returns one client for each driver example in the manual.
func (e *examples) all(hosts *strings.Replacer) []driver {
	authority := e.write("ca.pem", fixture.MustRun(e.t, e.t.Context(), e.cluster, "ca"))
	code := func(heading, language string) string {
		return strings.ReplaceAll(hosts.Replace(example(e.t, heading, language)), "ca.pem", authority)
	}
	script := func(heading, language, interpreter, name string) driver {
		return driver{name: heading, program: []string{interpreter, e.write(name, e.program(name, code(heading, language)))}}
	}
	jdbc := func(heading, name, jar string) driver {
		return driver{name: heading, program: []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp",
			e.dir + ":" + jar + ":" + java + "HikariCP.jar:" + java + "slf4j-api.jar", "Example",
			e.write(name, code(heading, "properties"))}}
	}
	e.build("javac", "-cp", java+"HikariCP.jar", "-d", e.dir, "testdata/Example.java")
	list := []driver{
		e.goExample(hosts),
		e.retryExample(hosts),
		script("mysql2 for Node.js", "js", "node", "cluster.mjs"),
		script("PHP", "php", "php", "connect.php"),
		jdbc("MariaDB Connector/J", "pool-mariadb.properties", java+"mariadb-java-client.jar"),
	}
	if *connectorJ != "" {
		source := e.write("AnyNode.java", code("MySQL Connector/J", "java"))
		e.build("javac", "-cp", *connectorJ, "-d", e.dir, source)
		list = append(list, jdbc("MySQL Connector/J", "pool-mysql.properties", *connectorJ))
	} else {
		e.t.Log("MySQL Connector/J is not tested; set CONNECTOR_J")
	}
	if *connectorPython != "" {
		list = append(list, script("MySQL Connector/Python", "python", *connectorPython, "connect.py"))
	} else {
		e.t.Log("MySQL Connector/Python is not tested; set CONNECTOR_PYTHON")
	}
	return list
}

// start starts the clients, and waits until they write. They run until ctx ends.
func (e *examples) start(ctx context.Context, t *testing.T, list ...driver) (pools []*pool) {
	for _, d := range list {
		e.clients++
		p := &pool{name: d.name, client: strconv.Itoa(e.clients), ended: make(chan struct{}), done: map[int64]bool{}}
		var err error
		p.cmd, err = d.command(ctx, e.dir, []string{"CLIENT=" + p.client, "DB_USER=" + e.cluster.User, "DB_PASSWORD=" + e.cluster.Password})
		fixture.NoError(t, err)
		p.cmd.Cancel = func() error { return ignoreGone(p.cmd.Process.Signal(syscall.SIGTERM)) }
		fixture.NoError(t, p.run(filepath.Join(e.dir, p.client+".log")))
		t.Cleanup(func() { <-p.ended })
		pools = append(pools, p)
	}
	fixture.NoError(t, awaitProgress(ctx, pools))
	return pools
}

// verify waits for the clients to exit. It checks that each acknowledged row exists, and that no row
// exists twice.
func (e *examples) verify(t *testing.T, addr string, pools []*pool) {
	db, err := e.cluster.Open(addr, "shop")
	fixture.NoError(t, err)
	defer db.Close()
	for _, p := range pools {
		<-p.ended
		var twice int
		fixture.NoError(t, db.QueryRowContext(t.Context(), "SELECT COUNT(*) - COUNT(DISTINCT id) FROM entries WHERE client = ?", p.client).Scan(&twice))
		var acknowledged []string
		for id := range p.done {
			acknowledged = append(acknowledged, strconv.FormatInt(id, 10))
		}
		var found int
		query := fmt.Sprintf("SELECT COUNT(DISTINCT id) FROM entries WHERE client = ? AND id IN (%s)", strings.Join(acknowledged, ","))
		fixture.NoError(t, db.QueryRowContext(t.Context(), query, p.client).Scan(&found))
		if found != len(acknowledged) || twice != 0 {
			t.Errorf("%s: %d of %d acknowledged rows exist, and %d rows are duplicates", p.name, found, len(acknowledged), twice)
		}
		t.Logf("%s: %d acknowledged, %d failed", p.name, len(acknowledged), len(p.failed))
	}
}
