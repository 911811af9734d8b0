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
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	maxOutcomeSize = 16 << 20 // a longer line ends the runner's output
	runTimeout     = 3 * time.Minute
)

// outcome is what an application was told about its run.
type outcome struct {
	word   string // charged, committed, done or failed
	detail string // the result or the exception
}

// credentials are those of the account that the programs use.
type credentials struct{ user, password string }

// runner is the process that runs the programs of one language.
type runner struct {
	programs []string
	input    io.Writer
	log      string        // the file with its standard error
	waiting  sync.Map      // the channel for the outcome of each run, by its first account or its tenant
	ended    chan struct{} // closed at the end of its output
}

// startRunner starts a runner whose programs use the cluster's account. It ends with the test.
func startRunner(t *testing.T, c *drill.Cluster, l language) *runner {
	return startRunnerAs(t, credentials{c.User, c.Password}, l)
}

func startRunnerAs(t *testing.T, account credentials, l language) *runner {
	dir := l.build(t)
	log, err := os.Create(filepath.Join(dir, "runner.log"))
	fixture.NoError(t, err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "exec "+l.run)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "DB_USER="+account.user, "DB_PASSWORD="+account.password)
	cmd.Stderr = log
	input, err := cmd.StdinPipe()
	fixture.NoError(t, err)
	output, err := cmd.StdoutPipe()
	fixture.NoError(t, err)
	fixture.NoError(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })

	lines := bufio.NewScanner(output)
	lines.Buffer(nil, maxOutcomeSize)
	if !lines.Scan() {
		t.Fatalf("the runner of %s has not started; see %s", l.dir, log.Name())
	}
	r := &runner{programs: strings.Fields(lines.Text()), input: input, log: log.Name(), ended: make(chan struct{})}
	go r.deliver(lines)
	return r
}

// deliver passes on the outcomes until the runner ends.
func (r *runner) deliver(lines *bufio.Scanner) {
	defer close(r.ended)
	for lines.Scan() {
		number, rest, _ := strings.Cut(lines.Text(), " ")
		word, detail, _ := strings.Cut(rest, " ")
		if done, ok := r.waiting.LoadAndDelete(number); ok {
			done.(chan outcome) <- outcome{word, detail}
		}
	}
}

// start starts a run with its first account or its tenant, and returns a function that waits for its outcome.
func (r *runner) start(t *testing.T, program string, via *relay, number int) (await func() outcome) {
	done := make(chan outcome, 1)
	r.waiting.Store(strconv.Itoa(number), done)
	_, err := fmt.Fprintln(r.input, program, via.port(), number)
	fixture.NoError(t, err)
	return func() (told outcome) {
		select {
		case told = <-done:
		case <-r.ended:
			t.Fatalf("the runner has ended during %s; see %s", program, r.log)
		case <-time.After(runTimeout):
			t.Fatalf("%s has not ended; see %s\nIt has sent: %s", program, r.log, via)
		}
		return told
	}
}

// running reports whether a run that was started has no outcome yet.
func (r *runner) running(number int) bool {
	_, ok := r.waiting.Load(strconv.Itoa(number))
	return ok
}
