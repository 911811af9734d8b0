package main

import (
	"bufio"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// pool is a running client process, with the results that it has reported.
type pool struct {
	name   string
	client string // the client's ID in the test tables
	cmd    *exec.Cmd
	errs   string // the file that receives the process's standard error
	ended  chan struct{}
	result error // the exit error of the process; valid once the channel pool.ended is closed

	mu     sync.Mutex
	done   map[int64]bool
	again  int
	failed []failure
	recent int // operations acknowledged since awaitProgress last reset the count

	// These fields need a client that reports the stages of its operations.
	running map[int64]request
	longest time.Duration
}

// request is an operation in progress.
type request struct {
	began time.Time
	stage string
}

// failure is an error that a driver has reported.
type failure struct {
	id    int64
	code  int
	text  string
	stage string
}

// outcome is the result of a statement, as far as the client knows it.
type outcome string

const (
	done    outcome = "done"
	notDone outcome = "not done"
	unknown outcome = "unknown"
)

func (f failure) outcome() outcome {
	switch {
	case strings.Contains(f.text, "was carried out"):
		return done
	case strings.Contains(f.text, "nothing was done"):
		return notDone
	}
	return unknown
}

// start starts a client.
func (b *bench) start(ctx context.Context, d driver, tls bool, phase string, at *drill.Node) (*pool, error) {
	p := &pool{name: d.name + " without TLS", ended: make(chan struct{}), done: map[int64]bool{}}
	ca := ""
	if tls {
		p.name, ca = d.name+" with TLS", filepath.Join(at.Dir(), "mysqld", "data", "ca.pem")
	}
	b.clients++
	p.client = strconv.Itoa(b.clients)
	if err := b.cluster.Exec(ctx, fmt.Sprintf("INSERT INTO drivers.counters VALUES (%s, 0)", p.client)); err != nil {
		return nil, err
	}
	host, port, err := net.SplitHostPort(at.RW)
	if err != nil {
		return nil, err
	}
	p.cmd, err = d.command(ctx, b.programs, []string{
		"CLIENT=" + p.client, "RUN=" + filepath.Join(b.dir, phase), "WORKERS=" + strconv.Itoa(b.workers), "PAUSE=" + strconv.Itoa(b.pause),
		"DB_HOST=" + host, "DB_PORT=" + port, "DB_USER=" + b.cluster.User, "DB_PASSWORD=" + b.cluster.Password, "DB_CA=" + ca,
	})
	if err != nil {
		return nil, err
	}
	return p, p.run(filepath.Join(b.dir, phase+" "+p.name+".log"))
}

// run starts the client's process, and collects its results. The file errs receives its standard
// error.
func (p *pool) run(errs string) error {
	p.errs = errs
	p.running = map[int64]request{}
	file, err := os.Create(errs)
	if err != nil {
		return err
	}
	defer file.Close()
	p.cmd.Stderr = file
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := p.cmd.Start(); err != nil {
		return err
	}
	go func() {
		defer close(p.ended)
		p.result = errors.Join(p.readResults(out), p.cmd.Wait())
	}()
	return nil
}

// readResults parses the client's output.
func (p *pool) readResults(out io.Reader) error {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		word, rest, _ := strings.Cut(lines.Text(), " ")
		number, rest, _ := strings.Cut(rest, " ")
		id, err := strconv.ParseInt(number, 10, 64)
		if err != nil {
			word, rest = "failed", "0 it says "+lines.Text()
		}
		p.mu.Lock()
		r := p.running[id]
		delete(p.running, id)
		if r.began.IsZero() {
			r.began = time.Now()
		}
		p.longest = max(p.longest, time.Since(r.began))
		switch word {
		case "stage":
			p.running[id] = request{r.began, rest}
		case "done":
			p.done[id] = true
			p.recent++
		case "again":
			p.again++
			fmt.Printf("%s %s: number %d is tried again\n", time.Now().Format(time.TimeOnly), p.name, id)
		default:
			code, text, _ := strings.Cut(rest, " ")
			n, _ := strconv.Atoi(code) // n is 0 for driver errors that have no number
			p.failed = append(p.failed, failure{id, n, text, r.stage})
			fmt.Printf("%s %s: operation %d: error %s\n", time.Now().Format(time.TimeOnly), p.name, id, rest)
		}
		p.mu.Unlock()
	}
	return lines.Err()
}

// awaitProgress waits until each client has completed five more operations. Five is the number of
// operation types.
func awaitProgress(ctx context.Context, pools []*pool) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for _, p := range pools {
		p.mu.Lock()
		p.recent = 0
		p.mu.Unlock()
	}
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for _, p := range pools {
		for !p.hasProgressed() {
			select {
			case <-tick.C:
			case <-p.ended:
				return p.exitError()
			case <-ctx.Done():
				p.mu.Lock()
				defer p.mu.Unlock()
				return fmt.Errorf("%s makes no progress; its errors: %v", p.name, p.failed)
			}
		}
	}
	return nil
}

func (p *pool) hasProgressed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.recent >= 5
}

// exitError describes the unexpected exit of a client.
func (p *pool) exitError() error {
	text, _ := os.ReadFile(p.errs)
	return fmt.Errorf("%s has ended: %w\n%s", p.name, cmp.Or(p.result, errors.New("exit status 0")), text)
}

// verify waits for the clients to exit, and checks their results against the stored rows. Clients
// may get errors only if a master was killed. Each error must then say whether the statement was
// executed.
func (b *bench) verify(ctx context.Context, pools []*pool, killed bool) error {
	db, err := b.cluster.Open(b.cluster.Nodes[0].RW, "drivers")
	if err != nil {
		return err
	}
	defer db.Close()
	var violations []string
	fmt.Printf("%-28s %9s %9s %9s %9s\n", "", "done", "repeated", "known", "unknown")
	for _, p := range pools {
		select {
		case <-p.ended:
		case <-time.After(2 * time.Minute):
			return fmt.Errorf("%s does not end", p.name)
		case <-ctx.Done():
			return ctx.Err()
		}
		if p.result != nil {
			return p.exitError()
		}
		stored, err := p.rows(ctx, db)
		if err != nil {
			return err
		}
		open := 0
		for _, f := range p.failed {
			if f.outcome() == unknown {
				open++
			}
			if !killed || f.outcome() == unknown {
				violations = append(violations, fmt.Sprintf("%s: operation %d: error %d: %s", p.name, f.id, f.code, f.text))
			}
		}
		if !killed && p.again > 0 {
			violations = append(violations, fmt.Sprintf("%s: error %d, %d times", p.name, errDeadlock, p.again))
		}
		fmt.Printf("%-28s %9d %9d %9d %9d\n", p.name, len(p.done), p.again, len(p.failed)-open, open)
		for _, w := range p.verify(stored) {
			violations = append(violations, p.name+": "+w)
		}
	}
	if len(violations) > 0 {
		return fmt.Errorf("%w:\n%s", errViolation, strings.Join(violations, "\n"))
	}
	return nil
}

// rows reads the rows that the client has stored. An operation inserts up to two rows, which have
// the values 1 and 2 in the column named "part". The result maps each operation ID to the values
// found, such as "1,2". The special key 0 maps to the client's value in the table "counters".
func (p *pool) rows(ctx context.Context, db *sql.DB) (map[int64]string, error) {
	rows, err := db.QueryContext(ctx,
		"SELECT id, GROUP_CONCAT(part ORDER BY part) FROM entries WHERE client = ? GROUP BY id "+
			"UNION ALL SELECT 0, n FROM counters WHERE client = ?", p.client, p.client)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	stored := map[int64]string{}
	for rows.Next() {
		var id int64
		var parts string
		if err := rows.Scan(&id, &parts); err != nil {
			return nil, err
		}
		stored[id] = parts
	}
	return stored, rows.Err()
}

// verify returns the mismatches between the stored rows and the client's results.
func (p *pool) verify(stored map[int64]string) (violations []string) {
	expectedParts := []string{"1", "1", "1,2", "", ""}
	counted, maybe := 0, 0
	check := func(id int64, o outcome) {
		counts := id%5 == 3
		parts := stored[id]
		want := expectedParts[id%5]
		switch {
		case counts && o == done:
			counted++
		case counts && o == unknown:
			maybe++
		case o == done && parts != want, o == notDone && parts != "", o == unknown && parts != "" && parts != want:
			violations = append(violations, fmt.Sprintf("operation %d was reported as %s; stored parts %q, full set %q", id, o, parts, want))
		}
	}
	for id := range p.done {
		check(id, done)
	}
	for _, f := range p.failed {
		check(f.id, f.outcome())
	}
	if n, err := strconv.Atoi(stored[0]); err != nil || n < counted || n > counted+maybe {
		violations = append(violations, fmt.Sprintf("the counter is %s, want %d, and up to %d more", stored[0], counted, maybe))
	}
	return violations
}
