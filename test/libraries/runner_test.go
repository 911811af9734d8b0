package libraries

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// language has the shell commands that install a language's libraries and start its runner, in a copy of its directory.
type language struct {
	dir, install, run string
}

var languages = []language{
	{"python", "python3 -m venv env && env/bin/pip install -q --no-deps -r requirements.txt", "env/bin/python runner.py"},
	{"node", "npm ci --ignore-scripts --no-audit --no-fund", "node runner.mjs"},
	{
		"java", "mvn -B -q dependency:copy-dependencies -DoutputDirectory=lib && javac -cp 'lib/*' *.java",
		"java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp '.:lib/*' Runner",
	},
}

// outcome is what an application was told about its transfer.
type outcome struct {
	word   string // charged, committed or failed
	detail string // the exception
}

// runner is the process that runs the programs of one language.
type runner struct {
	programs []string
	input    io.Writer
	waiting  sync.Map // the channel for the outcome of each running transfer, by its first account
}

// startRunner installs a language's libraries, and starts a runner that ends with the test.
func startRunner(t *testing.T, c *drill.Cluster, l language) *runner {
	dir := fixture.TempDir(t)
	fixture.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", l.dir))))
	install := exec.CommandContext(t.Context(), "sh", "-c", l.install)
	install.Dir = dir
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("install the libraries of %s: %v\n%s", l.dir, err, out)
	}

	log, err := os.Create(filepath.Join(dir, "runner.log"))
	fixture.NoError(t, err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "exec "+l.run)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "DB_USER="+c.User, "DB_PASSWORD="+c.Password)
	cmd.Stderr = log
	input, err := cmd.StdinPipe()
	fixture.NoError(t, err)
	output, err := cmd.StdoutPipe()
	fixture.NoError(t, err)
	fixture.NoError(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })

	lines := bufio.NewScanner(output)
	if !lines.Scan() {
		t.Fatalf("the runner of %s has not started; see %s", l.dir, log.Name())
	}
	r := &runner{programs: strings.Fields(lines.Text()), input: input}
	go r.deliver(lines)
	return r
}

// deliver passes on the outcomes until the runner ends.
func (r *runner) deliver(lines *bufio.Scanner) {
	for lines.Scan() {
		account, rest, _ := strings.Cut(lines.Text(), " ")
		word, detail, _ := strings.Cut(rest, " ")
		if done, ok := r.waiting.LoadAndDelete(account); ok {
			done.(chan outcome) <- outcome{word, detail}
		}
	}
}

// start starts a transfer, and returns a function that waits for its outcome.
func (r *runner) start(t *testing.T, program string, via *relay, account int) (await func() outcome) {
	done := make(chan outcome, 1)
	r.waiting.Store(strconv.Itoa(account), done)
	_, err := fmt.Fprintln(r.input, program, via.port(), account)
	fixture.NoError(t, err)
	return func() outcome {
		testenv.EventuallyNil(t, "the end of "+program, func() error {
			if len(done) == 0 {
				return fmt.Errorf("it still runs after %s", via)
			}
			return nil
		})
		return <-done
	}
}
