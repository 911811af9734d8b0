package operations

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// canary is part of every planted text.
const canary = "zanzibar"

// TestDiagnoseAndBufferPool resizes the buffer pool and restarts the master. It then plants secrets and
// row data in the logs, settings and events of the cluster, and searches archives for them, also after
// the loss of the quorum.
func TestDiagnoseAndBufferPool(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{BufferPool: "32MiB", Extra: fixture.LongLease + refusingObjectStore(t)})
	ctx := fixture.Timeout(t, 5*time.Minute)
	resizeBufferPool(t, ctx, c)
	restartMaster(t, c)
	maintainMaster(t, c)

	secrets := plantSecrets(t, ctx, c)
	follower := plantRows(t, ctx, c)
	files, out := diagnose(t, ctx, c, secrets, "--profile", "200ms", "--log", follower.Log())
	for _, n := range c.Nodes {
		for name := range strings.FieldsSeq("status.json events.json settings.json config.json node.log mysqld-error.log goroutines.txt cpu.pprof") {
			if files[fmt.Sprintf("member-%d/%s", n.ID, name)] == "" {
				t.Errorf("node %d has no %s:\n%s", n.ID, name, out)
			}
		}
	}
	serverLog := fmt.Sprintf("member-%d/mysqld-error.log", follower.ID)
	for name, want := range map[string]string{serverLog: "mysqld got signal 11", "local-node.log": "mysqld exited unexpectedly"} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %q:\n%s", name, want, files[name])
		}
	}

	for role, want := range map[string]bool{"viewer": false, "operator": true} {
		files, out = diagnose(t, ctx, c, secrets, "--profile", "0s", "--token-file", secrets.tokenFiles[role], "--addr", c.Nodes[0].Admin)
		if got := files["member-2/goroutines.txt"] != ""; got != want || files["member-2/status.json"] == "" {
			t.Errorf("the role %s gets profiles: %v\n%s", role, got, out)
		}
	}

	survivor := fixture.OtherNode(c, follower)
	fixture.NoError(t, fixture.ForOtherNodes(c, survivor, (*drill.Node).KillAll))
	fixture.NoError(t, survivor.KillServer())
	files, out = diagnose(t, ctx, c, secrets, "--profile", "0s")
	if !strings.Contains(out, fmt.Sprintf("node%d: unreachable", follower.ID)) || !strings.Contains(files["summary.json"], "unreachable") ||
		files[fmt.Sprintf("member-%d/goroutines.txt", survivor.ID)] == "" || !strings.Contains(files[serverLog], "signal 11") {
		t.Errorf("without a quorum:\n%s\n%s", out, files["summary.json"])
	}
	fixture.AwaitProblem(t, "the survivor", fixture.ProblemsOf(survivor), "no_leader", "")
	testenv.Eventually(t, "a promotion to name the missing quorum", func() bool {
		_, err := c.Run(ctx, "promote", fmt.Sprint(survivor.ID))
		return err != nil && strings.Contains(err.Error(), "without a quorum")
	})
}

// resizeBufferPool changes the size with SQL, and checks that a restarted node has it too.
func resizeBufferPool(t *testing.T, ctx context.Context, c *drill.Cluster) {
	fixture.CheckRefused(t, c, "does not fit in memory", "config", "set", "engine.buffer_pool_size", "100TiB")
	restarted := fixture.SomeFollower(t, c)
	fixture.NoError(t, restarted.KillAll())
	fixture.NoError(t, c.Exec(ctx, "SET GLOBAL innodb_buffer_pool_size = 64 * 1024 * 1024"))
	fixture.NoError(t, restarted.Start())
	fixture.AwaitServing(t, c)
	for _, n := range c.Nodes {
		fixture.NoError(t, drill.Eventually(ctx, func() error { return fixture.CheckValue(c, n, "SELECT @@innodb_buffer_pool_size >> 20", "64") }))
	}
}

// refusingObjectStore returns the configuration of a backup target that quotes the access key in its errors.
func refusingObjectStore(t *testing.T) string {
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>InvalidAccessKeyId</Code><Message>unknown key %s</Message></Error>", r.Header.Get("Authorization"))
	}))
	t.Cleanup(store.Close)
	keys := filepath.Join(t.TempDir(), "keys")
	fixture.NoError(t, os.WriteFile(keys, []byte("[default]\naws_access_key_id = AK"+canary+"\naws_secret_access_key = "+canary+"\n"), 0o600))
	return fmt.Sprintf("[backup]\ntarget = \"s3://vault/%s?endpoint=%s\"\npublic_key = \"none\"\ncredentials_file = %q\n", canary, store.URL, keys)
}

// planted holds the secrets that do not contain the canary.
type planted struct {
	texts      []string
	tokenFiles map[string]string // by role
}

func plantSecrets(t *testing.T, ctx context.Context, c *drill.Cluster) planted {
	p := planted{texts: []string{canary, hex.EncodeToString([]byte(canary)), "4111111111111111", c.Password}, tokenFiles: map[string]string{}}
	for _, role := range []string{"viewer", "operator", "voter"} {
		token := strings.TrimSpace(fixture.MustRun(t, ctx, c, "token", "create", "--role", role))
		p.tokenFiles[role] = filepath.Join(t.TempDir(), role)
		fixture.NoError(t, os.WriteFile(p.tokenFiles[role], []byte(token), 0o600))
		p.texts = append(p.texts, token[len(token)-20:])
	}
	n := c.Nodes[0]
	for _, path := range []string{filepath.Join(filepath.Dir(n.Config()), "cluster.secret"), filepath.Join(fixture.MysqldDir(n), "agent.secret")} {
		text, err := os.ReadFile(path)
		fixture.NoError(t, err)
		words := strings.Fields(string(text))
		p.texts = append(p.texts, words[len(words)-1])
	}
	fixture.MustRun(t, ctx, c, "rule", "add", canary, "--statement", "SELECT "+canary+" FROM t WHERE a = '"+canary+"'", "--refuse")
	fixture.MustRun(t, ctx, c, "config", "set", "mysqld.init_connect", "SET @key = '"+canary+"'")
	fixture.NoError(t, c.Exec(ctx, "CREATE USER "+canary+" IDENTIFIED BY '"+canary+"-1A'"))
	if fixture.OpenAs(t, n.RW, canary+"-1A", canary).PingContext(ctx) == nil {
		t.Fatal("an unknown user has logged in")
	}
	return p
}

// plantRows makes a follower crash during a query, and then stop replication at a duplicate key. It returns
// that follower.
func plantRows(t *testing.T, ctx context.Context, c *drill.Cluster) *drill.Node {
	const value = "'" + canary + "''s\n4111111111111111'"
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (k VARCHAR(60) PRIMARY KEY)"))
	n := fixture.SomeFollower(t, c)
	db := fixture.OpenSocket(t, n)
	go db.ExecContext(ctx, "SELECT SLEEP(60), "+value)
	var thread int
	testenv.Eventually(t, "the query to run", func() bool {
		const query = "SELECT thread_os_id FROM performance_schema.threads WHERE processlist_state = 'User sleep'"
		return fixture.OpenSocket(t, n).QueryRowContext(ctx, query).Scan(&thread) == nil
	})
	pid, err := n.ServerPID()
	fixture.NoError(t, err)
	fixture.NoError(t, syscall.Tgkill(pid, thread, syscall.SIGSEGV))
	awaitText(t, filepath.Join(fixture.MysqldDir(n), "error.log"), "SLEEP(60), '"+canary)
	awaitText(t, n.Log(), "mysqld exited unexpectedly")
	fixture.NoError(t, drill.Eventually(ctx, func() error { return fixture.CheckValue(c, n, "SELECT COUNT(*) FROM shop.t", "0") }))

	fixture.ExecUnlogged(t, ctx, n, "INSERT INTO shop.t VALUES ("+value+")")
	fixture.NoError(t, c.Exec(ctx, "INSERT INTO shop.t VALUES ("+value+")"))
	awaitText(t, n.Log(), "Duplicate entry '"+canary)
	return n
}

// awaitText waits until a canary has reached a log, which shows that the search of the archive can fail.
func awaitText(t *testing.T, path, text string) {
	t.Helper()
	testenv.Eventually(t, text+" in "+path, func() bool {
		b, _ := os.ReadFile(path)
		return strings.Contains(string(b), text)
	})
}

// diagnose runs the command, and searches the archive for what was planted. It returns the files and the output.
func diagnose(t *testing.T, ctx context.Context, c *drill.Cluster, p planted, args ...string) (map[string]string, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "report.tar.gz")
	out, err := c.Run(ctx, append([]string{"diagnose", "--file", path}, args...)...)
	if err != nil && !strings.Contains(err.Error(), "exit status 4") {
		t.Fatal(err)
	}
	files := unpack(t, path)
	for name, content := range files {
		for _, text := range p.texts {
			if at := strings.Index(strings.ToLower(content), strings.ToLower(text)); at >= 0 {
				t.Errorf("%s contains %q: %s", name, text, content[max(0, at-100):min(len(content), at+100)])
			}
		}
	}
	return files, out
}

// unpack returns the files of an archive. It decompresses the profiles.
func unpack(t *testing.T, path string) map[string]string {
	f, err := os.Open(path)
	fixture.NoError(t, err)
	defer f.Close()
	gunzip := func(r io.Reader) io.Reader {
		plain, err := gzip.NewReader(r)
		fixture.NoError(t, err)
		return plain
	}
	files := map[string]string{}
	for archive := tar.NewReader(gunzip(f)); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return files
		}
		fixture.NoError(t, err)
		var r io.Reader = archive
		if strings.HasSuffix(header.Name, ".pprof") {
			r = gunzip(r)
		}
		content, err := io.ReadAll(r)
		fixture.NoError(t, err)
		files[strings.TrimPrefix(header.Name, "phxsql-diagnose/")] = string(content)
	}
}
