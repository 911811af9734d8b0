package libraries

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The programs in testdata/connecting open the number of sessions in the variable SESSIONS. Each session sets a user
// variable and stores two rows. A program then prints "open", and waits for the end of its input. Finally it prints a
// line for each session: "kept" if it still has the variable, "lost" if not, or "failed" after an error.

var connectingPages = map[string]string{
	"English": "../../docs/deploy/connecting.md",
	"Chinese": "../../docs/zh-CN/connecting.md",
}

// connectingExample is a driver's example on the page "Connecting".
type connectingExample struct {
	driver   string
	language string
	files    map[string]string // for each file, a text that only its code block contains
	command  string
	// sessions is large enough that a random choice leaves a node out in fewer than one of a million runs.
	sessions int
}

const javaSessions = "javac -cp 'lib/*' *.java && exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp '.:lib/*' Sessions"

var connectingExamples = []connectingExample{
	{"Connector-J", "java", map[string]string{"AnyNode.java": "class AnyNode", "pool.properties": "=AnyNode"}, javaSessions, 40},
	{"MariaDB", "java", map[string]string{"pool.properties": "jdbc:mariadb:"}, javaSessions, 40},
	{"Connector-Python", "python", map[string]string{"example.py": "import mysql.connector"}, "exec env/bin/python sessions.py", 40},
	{"PyMySQL", "python", map[string]string{"example.py": "import pymysql"}, "exec env/bin/python sessions.py", 40},
	{"mysql2", "node", map[string]string{"example.mjs": "mysql2/promise"}, "exec node sessions.mjs", 18}, // it takes turns, with 10 for each host
}

// TestConnectingExamplesSpreadSessions runs each example with accounts that have never logged in: first with all
// nodes, and then without the node that the examples name first.
func TestConnectingExamplesSpreadSessions(t *testing.T) {
	if *programPattern == "" {
		testenv.RunBy(t, "test-libraries")
	}
	examples := selectedExamples(t)
	c := fixture.Start(t, drill.Options{MaxConnections: 1000, Extra: fixture.LongLease})
	fixture.NoError(t, c.Exec(t.Context(), "CREATE DATABASE shop",
		"CREATE TABLE shop.entries (id INT AUTO_INCREMENT PRIMARY KEY, account VARCHAR(100))"))
	hosts := startHosts(t, c)
	authority := fixture.MustRun(t, t.Context(), c, "ca")
	var running []*exampleRun
	for language, page := range connectingPages {
		for _, e := range examples {
			r := &exampleRun{connectingExample: e, name: language + " " + e.driver, page: page, cluster: c}
			r.install(t, hosts.replacer(), authority)
			r.start(t)
			running = append(running, r)
		}
	}

	first := c.Nodes[0]
	hosts.stop(first)
	fixture.NoError(t, first.KillAll())
	testenv.EventuallyNil(t, "a master among the other nodes", func() error { return c.MasterBesides(t.Context(), first) })
	for _, r := range running {
		r.finish(t)
		r.start(t)
		r.finish(t)
	}
}

func selectedExamples(t *testing.T) (selected []connectingExample) {
	for _, e := range connectingExamples {
		if matches(t, languagePattern, e.language) && matches(t, programPattern, "connecting/"+e.driver) {
			selected = append(selected, e)
		}
	}
	if len(selected) == 0 {
		t.Skipf("no example matches %q", *programPattern)
	}
	return selected
}

// exampleRun runs one page's version of an example.
type exampleRun struct {
	connectingExample
	name, page, dir string
	cluster         *drill.Cluster

	cmd    *exec.Cmd
	input  io.Closer
	output *bufio.Scanner
	errors bytes.Buffer
	spread map[int]int // the number of sessions on each node, when the program had opened them
}

// install creates a directory with the program, the example, the libraries and the CA's certificate.
func (r *exampleRun) install(t *testing.T, hosts *strings.Replacer, authority string) {
	l := languages[slices.IndexFunc(languages, func(l language) bool { return l.dir == r.language })]
	r.dir = fixture.TempDir(t)
	fixture.NoError(t, os.CopyFS(r.dir, os.DirFS("testdata/connecting")))
	l.toolchain.Link(t, l.path("."), r.dir)
	fixture.NoError(t, os.WriteFile(filepath.Join(r.dir, "ca.pem"), []byte(authority), 0o600))
	for file, text := range r.files {
		code := hosts.Replace(testenv.BlockWith(t, r.page, text))
		fixture.NoError(t, os.WriteFile(filepath.Join(r.dir, file), []byte(code), 0o600))
	}
}

// createAccount runs the page's statements for a new account.
func (r *exampleRun) createAccount(t *testing.T) (user, password string) {
	user, password = "web_"+rand.Text()[:8], rand.Text()
	names := strings.NewReplacer("CREATE DATABASE", "CREATE DATABASE IF NOT EXISTS", "shop_web", user, "...", password)
	script := names.Replace(testenv.BlockWith(t, r.page, "CREATE USER"))
	fixture.NoError(t, r.cluster.Exec(t.Context(), strings.Split(strings.TrimSpace(script), "\n")...))
	return user, password
}

// start starts the program with a new account, and checks that each running node has some of its sessions.
func (r *exampleRun) start(t *testing.T) {
	user, password := r.createAccount(t)
	r.cmd = exec.CommandContext(fixture.Timeout(t, 10*time.Minute), "sh", "-c", r.command)
	r.cmd.Dir = r.dir
	r.cmd.Env = append(os.Environ(), "DB_USER="+user, "DB_PASSWORD="+password, "SESSIONS="+strconv.Itoa(r.sessions))
	r.errors.Reset()
	r.cmd.Stderr = &r.errors
	input, err := r.cmd.StdinPipe()
	fixture.NoError(t, err)
	output, err := r.cmd.StdoutPipe()
	fixture.NoError(t, err)
	r.input, r.output = input, bufio.NewScanner(output)
	fixture.NoError(t, r.cmd.Start())
	if !r.output.Scan() {
		t.Fatalf("%s has not opened its sessions: %v\n%s", r.name, r.cmd.Wait(), &r.errors)
	}
	r.spread = sessionsByNode(t, r.cluster, user)
	t.Logf("%s: sessions by node: %v", r.name, r.spread)
	total := 0
	for _, n := range r.cluster.Nodes {
		total += r.spread[n.ID]
		if n.Running() && r.spread[n.ID] == 0 {
			t.Errorf("%s has no session on node %d", r.name, n.ID)
		}
	}
	if total != r.sessions {
		t.Errorf("%s uses %d connections for %d sessions", r.name, total, r.sessions)
	}
	rows := fmt.Sprintf("SELECT COUNT(*) FROM shop.entries WHERE account = '%s@%%'", user)
	if err := fixture.CheckValue(r.cluster, fixture.Master(t, r.cluster, t.Context()), rows, strconv.Itoa(2*r.sessions)); err != nil {
		t.Errorf("%s: %v", r.name, err)
	}
}

func listSessions(t *testing.T, c *drill.Cluster) []api.Session {
	var list api.SessionList
	out := fixture.MustRun(t, t.Context(), c, "session", "list", "-o", "json")
	fixture.NoError(t, json.Unmarshal([]byte(out), &list))
	return list.Sessions
}

func sessionsByNode(t *testing.T, c *drill.Cluster, user string) map[int]int {
	counts := map[int]int{}
	for _, s := range listSessions(t, c) {
		if s.User == user {
			counts[int(s.Via)]++
		}
	}
	return counts
}

// finish ends the program. The sessions of running nodes must have their state, and all others must report an error.
func (r *exampleRun) finish(t *testing.T) {
	want := map[string]int{}
	for _, n := range r.cluster.Nodes {
		if n.Running() {
			want["kept"] += r.spread[n.ID]
		} else if r.spread[n.ID] > 0 {
			want["failed"] += r.spread[n.ID]
		}
	}
	fixture.NoError(t, r.input.Close())
	got := map[string]int{}
	for r.output.Scan() {
		got[r.output.Text()]++
	}
	if err := r.cmd.Wait(); err != nil {
		t.Errorf("%s: %v\n%s", r.name, err, &r.errors)
	}
	if !maps.Equal(got, want) {
		t.Errorf("%s: the sessions end as %v, want %v", r.name, got, want)
	}
}
