package failover

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// mirror keeps a copy of the database shop from the changes that go-mysql's canal receives. When the
// program ends, the mirror starts it at a random port, from the last commit.
type mirror struct {
	mu       sync.Mutex
	position string
	rows     map[string]bool // each row as "TABLE VALUES"
	wrong    error           // the first change that did not fit the rows, or the first fatal error
	kill     context.CancelFunc
	commits  int
	runs     int // the runs that have received a commit
}

func buildCanal(t *testing.T, ctx context.Context) (program string) {
	program = filepath.Join(t.TempDir(), "canal")
	if out, err := exec.CommandContext(ctx, "go", "-C", "../../canal", "build", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("build canal: %v: %s", err, out)
	}
	return program
}

func startMirror(t *testing.T, ctx context.Context, program, position string, ports []string, seed uint64) *mirror {
	m := &mirror{position: position, rows: map[string]bool{}, kill: func() {}}
	ctx, cancel := context.WithCancel(ctx)
	var done sync.WaitGroup
	done.Go(func() {
		r := rand.New(rand.NewPCG(seed, 0))
		for range retry.Every(ctx, 200*time.Millisecond) {
			m.run(ctx, program, ports[r.IntN(len(ports))])
		}
	})
	t.Cleanup(func() { cancel(); done.Wait() })
	return m
}

// interrupt kills the program.
func (m *mirror) interrupt() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kill()
}

// run applies the transactions that one run of the program receives completely.
func (m *mirror) run(ctx context.Context, program, port string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m.mu.Lock()
	cmd, before := exec.CommandContext(ctx, program, "shop", m.position), m.commits
	m.kill = cancel
	m.mu.Unlock()
	var message strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), "DB_ADDR="+port, "DB_USER=outside", "DB_PASSWORD=secret-1"), &message
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		m.read(bufio.NewReader(out))
		_ = cmd.Wait() // it ends only by a failure
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if strings.Contains(message.String(), "ERROR 1236") {
		err = fmt.Errorf("at %s from %s: %s", port, m.position, &message)
	}
	if m.wrong == nil {
		m.wrong = err
	}
	if m.commits > before {
		m.runs++
	}
}

func (m *mirror) read(lines *bufio.Reader) {
	var changes []string
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		line = strings.TrimSuffix(line, "\n")
		if changes = append(changes, line); line[0] == '=' {
			m.commit(changes[:len(changes)-1], line[2:])
			changes = nil
		}
	}
}

// commit applies a transaction. A lost or repeated transaction shows as a before image that the
// mirror lacks, or as an after image that it already has.
func (m *mirror) commit(changes []string, position string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, change := range changes {
		adds, row := change[0] == '+', change[2:]
		if m.rows[row] == adds && m.wrong == nil && strings.HasPrefix(row, "parent") { // MySQL before 9.6 does not log all changes of child
			m.wrong = fmt.Errorf("%.100q after %s does not fit the rows", change, m.position)
		}
		if delete(m.rows, row); adds {
			m.rows[row] = true
		}
	}
	m.position = position
	m.commits++
}

// verify waits for the last row, and compares the mirror with the tables. The table child is
// compared only if the server logs cascades.
func (m *mirror) verify(t *testing.T, ctx context.Context, c *drill.Cluster, logsCascades bool) {
	testenv.Eventually(t, "canal has the last row", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.wrong != nil || m.rows["parent -1 0 last"]
	})
	db, err := c.Open(c.Nodes[0].RW, "shop")
	fixture.NoError(t, err)
	defer db.Close()
	rows, err := table.Values[string](ctx, db,
		"SELECT CONCAT_WS(' ', 'parent', id, n, note) FROM parent UNION ALL SELECT CONCAT_WS(' ', 'child', id, parent, note) FROM child")
	fixture.NoError(t, err)
	m.mu.Lock()
	defer m.mu.Unlock()
	differences := maps.Clone(m.rows)
	for _, row := range rows {
		if delete(differences, row); !m.rows[row] {
			differences[row] = false
		}
	}
	for row, extra := range differences {
		if logsCascades || strings.HasPrefix(row, "parent") {
			m.wrong = errors.Join(m.wrong, fmt.Errorf("%.100q: in the mirror: %v, in the table: %v", row, extra, !extra))
		}
	}
	if t.Logf("canal has received %d transactions in %d runs, and has %d rows", m.commits, m.runs, len(m.rows)); m.wrong != nil {
		t.Errorf("canal: %v", m.wrong)
	}
}
