package drill

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/lab/outage"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// The pace of the observer. An attempt does not wait for the previous one to end.
const (
	virtualIPInterval = 500 * time.Millisecond // between two attempts at the virtual IP
	nodeInterval      = time.Second            // between two attempts at a node, and two requests for its status
	attemptTimeout    = 3 * time.Second
)

// observer watches a cluster from outside. As a client, it keeps opening connections to the virtual
// IP and to each node. As an operator, it keeps asking each node for the status.
type observer struct {
	*clientGroup
	began time.Time
	pools []*sql.DB

	mu   sync.Mutex
	seen outage.Episode
	// troubleAt is when the latest failure or problem was observed, and trouble describes it.
	troubleAt time.Duration
	trouble   string
}

func startObserver(ctx context.Context, e *environment) (*observer, error) {
	err := prepare(ctx, e, "CREATE DATABASE IF NOT EXISTS "+schema, "CREATE TABLE IF NOT EXISTS "+schema+".visits (id SERIAL PRIMARY KEY)")
	if err != nil {
		return nil, err
	}
	o := &observer{clientGroup: newClientGroup(context.WithoutCancel(ctx)), began: time.Now()}
	addrs := map[int]string{outage.VirtualIP: net.JoinHostPort(e.virtualIP, strconv.Itoa(rwPort))}
	for _, n := range e.Nodes {
		addrs[n.ID] = n.RW
		o.repeat(nodeInterval, func(ctx context.Context) { o.ask(ctx, n.Node) })
	}
	for node, addr := range addrs {
		db, err := e.Open(addr, schema, e.authority.verifying)
		if err != nil {
			o.Stop()
			return nil, err
		}
		db.SetMaxIdleConns(0)
		o.pools = append(o.pools, db)
		interval := nodeInterval
		if node == outage.VirtualIP {
			interval = virtualIPInterval
		}
		o.repeat(interval, func(ctx context.Context) { o.visit(ctx, node, db) })
	}
	return o, nil
}

// Stop ends all attempts and waits for them.
func (o *observer) Stop() {
	o.clientGroup.Stop()
	for _, db := range o.pools {
		_ = db.Close()
	}
}

func (o *observer) now() time.Duration { return time.Since(o.began) }

// repeat calls attempt at a fixed interval, each time on a new goroutine and with attemptTimeout.
func (o *observer) repeat(interval time.Duration, attempt func(context.Context)) {
	o.wg.Go(func() {
		for o.ctx.Err() == nil {
			o.wg.Go(func() {
				ctx, cancel := context.WithTimeout(o.ctx, attemptTimeout)
				defer cancel()
				attempt(ctx)
			})
			wait(o.ctx, interval)
		}
	})
}

// visit connects, logs in, writes a row and disconnects.
func (o *observer) visit(ctx context.Context, node int, db *sql.DB) {
	a := outage.Attempt{Span: outage.Span{Begin: o.now()}, Node: node}
	conn, err := db.Conn(ctx)
	if err == nil {
		_, err = conn.ExecContext(ctx, "INSERT INTO visits VALUES ()")
		_ = conn.Close()
	}
	a.End = o.now()
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil {
		a.Error = err.Error()
		o.noteTrouble(fmt.Sprintf("the client fails at %s: %v", addressName(node), err))
	}
	o.seen.Attempts = append(o.seen.Attempts, a)
}

func addressName(node int) string {
	if node == outage.VirtualIP {
		return "the virtual IP"
	}
	return fmt.Sprint("node ", node)
}

// ask requests a node's status on a new connection, as 'phxsql status' does.
func (o *observer) ask(ctx context.Context, n launch.Node) {
	r := outage.Report{Span: outage.Span{Begin: o.now()}, Node: n.ID}
	var st api.Status
	clients, err := launch.Connect(n.SecretFile, []launch.Node{n})
	if err == nil {
		st, err = clients.Each[0].Status(ctx)
		clients.Close()
	}
	r.End = o.now()
	r.Problems = problemsOf(st)
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil {
		r.Error = err.Error()
		o.noteTrouble(fmt.Sprintf("node %d returns no status: %v", n.ID, err))
	} else if len(r.Problems) > 0 {
		o.noteTrouble(fmt.Sprintf("node %d reports %q", n.ID, r.Problems))
	}
	o.seen.Reports = append(o.seen.Reports, r)
}

// problemsOf lists everything for which 'phxsql status --exit-code' fails.
func problemsOf(st api.Status) []string {
	var problems []string
	for _, p := range st.Problems {
		if p.Name != problem.FrequentFailovers { // it reports earlier faults, and must not count as a report of this one
			problems = append(problems, p.Name+": "+p.Reason)
		}
	}
	for _, m := range st.Members {
		for _, p := range m.Problems {
			problems = append(problems, fmt.Sprintf("%s: %s (node %d)", p.Name, p.Reason, m.ID))
		}
		if !m.State.Steady() {
			problems = append(problems, fmt.Sprintf("state: %s (node %d)", m.State, m.ID))
		}
	}
	return problems
}

// noteTrouble records a failure or a problem. The caller must hold mu.
func (o *observer) noteTrouble(text string) {
	o.troubleAt, o.trouble = o.now(), text
}

// awaitQuiet waits until all attempts have succeeded, and no problem has been reported, for
// quietTime.
func (o *observer) awaitQuiet(ctx context.Context) error {
	since := o.now()
	return Eventually(ctx, func() error {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.now() < max(since, o.troubleAt)+quietTime {
			return fmt.Errorf("the cluster has not recovered: %s", o.trouble)
		}
		return nil
	})
}

// take returns the observations since the previous call.
func (o *observer) take() outage.Episode {
	o.mu.Lock()
	defer o.mu.Unlock()
	seen := o.seen
	o.seen = outage.Episode{}
	return seen
}
