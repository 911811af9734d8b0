package main

import (
	"bufio"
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

	"github.com/phxsql/phxsql/internal/harness/drill"
)

// pool is a running client and what it was told.
type pool struct {
	name   string
	client string // its number in the tables
	cmd    *exec.Cmd
	errs   string // the file with its messages
	ended  chan struct{}
	result error // when it has ended

	mu     sync.Mutex
	done   map[int64]bool
	again  int
	failed []failure
	fresh  int // numbers done since somebody has looked
}

// failure is an error that a driver has reported.
type failure struct {
	id   int64
	code int
	text string
}

// outcome is what a client knows of a statement.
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
	p.errs = filepath.Join(b.dir, phase+" "+p.name+".log")
	errs, err := os.Create(p.errs)
	if err != nil {
		return nil, err
	}
	defer errs.Close()
	p.cmd.Stderr = errs
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		defer close(p.ended)
		p.result = errors.Join(p.listen(out), p.cmd.Wait())
	}()
	return p, nil
}

// listen takes what the client prints.
func (p *pool) listen(out io.Reader) error {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		word, rest, _ := strings.Cut(lines.Text(), " ")
		number, rest, _ := strings.Cut(rest, " ")
		id, err := strconv.ParseInt(number, 10, 64)
		if err != nil {
			word, rest = "failed", "0 it says "+lines.Text()
		}
		p.mu.Lock()
		switch word {
		case "done":
			p.done[id] = true
			p.fresh++
		case "again":
			p.again++
			fmt.Printf("%s %s: number %d is tried again\n", time.Now().Format(time.TimeOnly), p.name, id)
		default:
			code, text, _ := strings.Cut(rest, " ")
			n, _ := strconv.Atoi(code) // drivers have errors without a number
			p.failed = append(p.failed, failure{id, n, text})
			fmt.Printf("%s %s: number %d: error %s\n", time.Now().Format(time.TimeOnly), p.name, id, rest)
		}
		p.mu.Unlock()
	}
	return lines.Err()
}

// busy waits until each client has done something of each kind.
func busy(ctx context.Context, pools []*pool) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for _, p := range pools {
		p.mu.Lock()
		p.fresh = 0
		p.mu.Unlock()
	}
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for _, p := range pools {
		for !p.busy() {
			select {
			case <-tick.C:
			case <-p.ended:
				return p.broken()
			case <-ctx.Done():
				p.mu.Lock()
				defer p.mu.Unlock()
				return fmt.Errorf("%s does nothing any more; its errors: %v", p.name, p.failed)
			}
		}
	}
	return nil
}

func (p *pool) busy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fresh >= 5
}

// broken tells how a client has ended that should not have.
func (p *pool) broken() error {
	text, _ := os.ReadFile(p.errs)
	return fmt.Errorf("%s has ended: %w\n%s", p.name, p.result, text)
}

// judge waits for the clients' ends, and holds what they were told against the rows. Only after kills
// may they have been told of errors, if these say what has become of the statement.
func (b *bench) judge(ctx context.Context, pools []*pool, killed bool) error {
	db, err := b.cluster.Open(b.cluster.Nodes[0].RW, "drivers")
	if err != nil {
		return err
	}
	defer db.Close()
	var wrong []string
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
			return p.broken()
		}
		there, err := p.rows(ctx, db)
		if err != nil {
			return err
		}
		open := 0
		for _, f := range p.failed {
			if f.outcome() == unknown {
				open++
			}
			if !killed || f.outcome() == unknown {
				wrong = append(wrong, fmt.Sprintf("%s: number %d: error %d: %s", p.name, f.id, f.code, f.text))
			}
		}
		if !killed && p.again > 0 {
			wrong = append(wrong, fmt.Sprintf("%s: error %d, %d times", p.name, errDeadlock, p.again))
		}
		fmt.Printf("%-28s %9d %9d %9d %9d\n", p.name, len(p.done), p.again, len(p.failed)-open, open)
		for _, w := range p.judge(there) {
			wrong = append(wrong, p.name+": "+w)
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("%w:\n%s", errWrong, strings.Join(wrong, "\n"))
	}
	return nil
}

// rows are the parts that are there of each number. Under 0 stands the client's counter.
func (p *pool) rows(ctx context.Context, db *sql.DB) (map[int64]string, error) {
	rows, err := db.QueryContext(ctx, "SELECT id, GROUP_CONCAT(part ORDER BY part) FROM entries WHERE client = ? GROUP BY id UNION ALL SELECT 0, n FROM counters WHERE client = ?", p.client, p.client)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	there := map[int64]string{}
	for rows.Next() {
		var id int64
		var parts string
		if err := rows.Scan(&id, &parts); err != nil {
			return nil, err
		}
		there[id] = parts
	}
	return there, rows.Err()
}

// judge returns what is not there as the client was told.
func (p *pool) judge(there map[int64]string) (wrong []string) {
	whole := []string{"1", "1", "1,2", "", ""}
	counted, maybe := 0, 0
	hold := func(id int64, o outcome) {
		counts, parts, want := id%5 == 3, there[id], whole[id%5]
		switch {
		case counts && o == done:
			counted++
		case counts && o == unknown:
			maybe++
		case o == done && parts != want, o == notDone && parts != "", o == unknown && parts != "" && parts != want:
			wrong = append(wrong, fmt.Sprintf("number %d is said to be %s, and there are the parts %q of it, of %q", id, o, parts, want))
		}
	}
	for id := range p.done {
		hold(id, done)
	}
	for _, f := range p.failed {
		hold(f.id, f.outcome())
	}
	if n, err := strconv.Atoi(there[0]); err != nil || n < counted || n > counted+maybe {
		wrong = append(wrong, fmt.Sprintf("the counter is %s, want %d, and up to %d more", there[0], counted, maybe))
	}
	return wrong
}
