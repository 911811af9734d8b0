package readers

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// patience limits each wait. It is generous, because a busy machine needs a minute to start the tools.
const patience = 4 * time.Minute

// exitNoConnection is the exit code of a program that must be started again; see doc.go.
const exitNoConnection = 75

// reader is a tool with its account, its program and its model.
type reader struct {
	tool
	dir string
	env []string

	node     *drill.Node
	port     port
	input    io.Closer // nil while it is stopped
	ended    chan struct{}
	exitCode int // valid when ended is closed
	starts   int
	pauses   []time.Duration

	mu       sync.Mutex
	model    *model
	wrong    error         // the first wrong event
	server   string        // the master that has written the newest row of the journal
	lastWait time.Duration // from the writing of that master's first row until its delivery
}

func (r *reader) logFile() string { return filepath.Join(r.dir, "log") }

func (r *reader) String() string {
	return fmt.Sprintf("%s (%s port of node %d)", r.name, r.port, r.node.ID)
}

// start starts the program, which continues from its saved position.
func (r *reader) start(t *testing.T, node *drill.Node, kind port) {
	r.node, r.port = node, kind
	host, number, err := net.SplitHostPort(kind.address(node))
	fixture.NoError(t, err)
	log, err := os.OpenFile(r.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	fixture.NoError(t, err)
	defer log.Close()

	cmd := exec.CommandContext(t.Context(), "sh", "-c", "exec "+r.command)
	cmd.Dir = r.dir
	cmd.Env = append(cmd.Environ(), "DB_HOST="+host, "DB_PORT="+number, "DB_USER="+r.account)
	cmd.Env = append(cmd.Env, r.env...)
	cmd.Stderr = log
	r.input, err = cmd.StdinPipe()
	fixture.NoError(t, err)
	output, err := cmd.StdoutPipe()
	fixture.NoError(t, err)
	fixture.NoError(t, cmd.Start())
	r.starts++

	ended := make(chan struct{})
	r.ended = ended
	t.Cleanup(func() { <-ended })
	go func() {
		defer close(ended)
		r.receive(bufio.NewReader(output))
		_ = cmd.Wait() // await reports any end that was not requested
		r.exitCode = cmd.ProcessState.ExitCode()
	}()
}

// stop ends the program. Debezium shuts down, and the other tools end as in a crash.
func (r *reader) stop(t *testing.T) {
	_ = r.input.Close() // already closed if the program has exited
	r.input = nil
	select {
	case <-r.ended:
	case <-time.After(patience):
		t.Fatalf("%v does not stop; see %s", r, r.logFile())
	}
}

func (r *reader) running() bool { return r.input != nil }

// receive applies the program's events until it ends. A crash can leave an incomplete last line.
func (r *reader) receive(output *bufio.Reader) {
	for {
		line, err := output.ReadBytes('\n')
		if err != nil {
			return
		}
		e, err := parseEvent(line)
		r.mu.Lock()
		if err == nil && e.table != "" {
			err = r.apply(e)
		}
		r.wrong = cmp.Or(r.wrong, err)
		r.mu.Unlock()
	}
}

func (r *reader) apply(e event) error {
	c := e.change()
	if e.table == "journal" && !r.model.seen[c] && e.after["server"] != r.server {
		written, err := strconv.ParseInt(e.after["written"], 10, 64)
		if err != nil {
			return err
		}
		r.server = e.after["server"]
		r.lastWait = time.Since(time.UnixMilli(written))
	}
	return r.model.apply(c)
}

// await waits until the reader has delivered a row of the journal from the binary log or from its snapshot.
func (r *reader) await(t *testing.T, mark string) {
	t.Helper()
	done, err := retry.Within(t.Context(), patience, 20*time.Millisecond, func() (bool, error) {
		if err := r.supervise(t); err != nil {
			return false, err
		}
		return r.has(mark)
	})
	if err == nil && !done {
		err = errors.New("it is stuck")
	}
	if err != nil {
		t.Fatalf("%v: %v\n%s", r, err, r.lastErrors())
	}
}

// supervise starts the program again if it has found its node unavailable, and returns an error for any other exit.
func (r *reader) supervise(t *testing.T) error {
	select {
	case <-r.ended:
	default:
		return nil
	}
	if r.exitCode != exitNoConnection {
		return fmt.Errorf("it has exited with code %d", r.exitCode)
	}
	t.Logf("  %v has exited without a connection, and starts again", r)
	r.start(t, r.node, r.port)
	return nil
}

func (r *reader) has(mark string) (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.model.newest[rowKey{"journal", mark}] != "", r.wrong
}

var errorLine = regexp.MustCompile(`^\S.*(ERROR|Error|Exception)`)

// lastErrors returns the last lines of the program's log that name an error.
func (r *reader) lastErrors() string {
	log, _ := os.ReadFile(r.logFile()) // only for a message
	var lines []string
	for line := range strings.Lines(string(log)) {
		if errorLine.MatchString(line) {
			lines = append(lines, fmt.Sprintf("%.400s\n", strings.TrimSpace(line)))
		}
	}
	return strings.Join(lines[max(0, len(lines)-8):], "") + "see " + r.logFile()
}

// recordPause notes how long the reader took to deliver the first transaction of the current master.
func (r *reader) recordPause() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	pause := r.lastWait.Round(10 * time.Millisecond)
	r.pauses = append(r.pauses, pause)
	return pause
}

// verify compares the model with the tables.
func (r *reader) verify(t *testing.T, tables rows) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t.Logf("%-15s %5d changes, %4d repeats, %2d starts, pauses %v", r.name, len(r.model.seen), r.model.repeats, r.starts, r.pauses)
	if err := cmp.Or(r.wrong, r.model.compare(tables)); err != nil {
		t.Errorf("%v: %v", r, err)
	}
}
