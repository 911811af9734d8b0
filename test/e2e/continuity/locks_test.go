package continuity

import (
	"fmt"
	"strings"
	"time"
)

// tenure is one client's possession of a lock. The client had the lock at or before the time granted, and still
// had it at or after the time confirmed. These bounds hold however long requests and responses are delayed.
type tenure struct {
	lock               string
	node               int
	granted, confirmed time.Time
}

// mutex is a lock that one client holds for long, and that its rivals release at once.
type mutex struct {
	*run
	name string
	row  int  // the account whose row is the lock, or 0 for a named lock
	work bool // the holder of the named lock has open transactions
}

func (r *run) startLocks() {
	app := application{r, classOther, 0}
	for i, n := range r.Nodes {
		for _, m := range []mutex{
			{run: r, name: fmt.Sprint("idle", i)},
			{run: r, name: fmt.Sprint("working", i), work: true},
			{run: r, name: fmt.Sprint("row", i), row: 200 - i},
		} {
			app.start(n, m.hold)
			app.start(r.Nodes[(i+1)%len(r.Nodes)], func(c *client) { m.compete(c, true) })
			app.start(r.Nodes[(i+2)%len(r.Nodes)], func(c *client) { m.compete(c, false) })
		}
	}
}

// acquire returns nil unless the client has got the lock.
func (m mutex) acquire(c *client, wait bool) *tenure {
	timeout, skip := 0, " SKIP LOCKED"
	if wait {
		timeout, skip = 5, ""
	}
	asked := time.Now()
	var got string
	if m.row == 0 {
		got = c.value("SELECT GET_LOCK(?, ?)", m.name, timeout)
	} else {
		c.exec("BEGIN")
		got = c.value("SELECT 1 FROM accounts WHERE id = ? FOR UPDATE"+skip, m.row)
	}
	if got == "1" {
		return &tenure{lock: m.name, node: c.node, granted: time.Now(), confirmed: asked}
	}
	if m.row != 0 {
		c.exec("ROLLBACK")
	}
	return nil
}

// confirm runs a query that must return 1 while the client has the lock.
func (m mutex) confirm(c *client, t *tenure, query string) {
	sent := time.Now()
	got := c.value(query, strings.ToUpper(m.name))
	if c.err != nil {
		return
	}
	t.confirmed = sent
	if got != "1" {
		m.violate("%s has returned %q to the holder of %s at %s", query, got, m.name, clock(sent))
	}
}

func (m mutex) release(c *client, t *tenure) {
	sent := time.Now()
	if m.row == 0 {
		m.confirm(c, t, "SELECT RELEASE_LOCK(?)")
	} else {
		c.exec("COMMIT")
	}
	if c.err == nil {
		t.confirmed = sent
	}
	m.tenures.add(*t)
}

func (m mutex) compete(c *client, wait bool) {
	pause(m.running, time.Duration(c.IntN(500))*time.Millisecond)
	if t := m.acquire(c, wait); t != nil {
		m.release(c, t)
	}
	c.recover()
}

// hold keeps the lock for a moment, or through one or two faults.
func (m mutex) hold(c *client) {
	defer c.recover()
	pause(m.running, 50*time.Millisecond)
	until := m.faultsDone.Load() + c.Int64N(3)
	t := m.acquire(c, m.row == 0)
	if t == nil {
		return
	}
	nested := m.row == 0 && c.IntN(3) == 0
	if nested {
		m.confirm(c, t, "SELECT GET_LOCK(?, 0)")
	}
	for more := true; more; more = c.err == nil && m.running.Err() == nil && m.faultsDone.Load() < until {
		m.use(c, t)
	}
	if nested {
		m.confirm(c, t, "SELECT RELEASE_LOCK(?)")
	}
	m.release(c, t)
	if m.row == 0 {
		s := span{class: classLocks, node: c.node, began: t.granted, ended: time.Now()}
		if c.err != nil {
			s.failure = c.err.Error()
		}
		m.spans.add(s)
	}
}

func (m mutex) use(c *client, t *tenure) {
	if m.work {
		c.exec("BEGIN")
		c.exec("UPDATE accounts SET n = n + 1 WHERE id = ?", c.id)
	}
	if m.work && c.IntN(3) == 0 {
		c.value("SELECT UUID()") // the lock must outlast a failed replay
	}
	pause(m.running, time.Duration(c.IntN(800))*time.Millisecond)
	if m.work {
		c.exec("COMMIT")
		c.recover()
	}
	if m.row == 0 {
		m.confirm(c, t, "SELECT IS_USED_LOCK(?) = CONNECTION_ID()")
	} else {
		// The query reads a table, because a query without tables also succeeds in a transaction that is lost.
		m.confirm(c, t, "SELECT ? IS NOT NULL FROM accounts LIMIT 1")
	}
}

const twoHolders = "a holder has continued after a rival had its lock"

// checkLocks looks for two tenures of which neither can have ended before the other began.
func (r *run) checkLocks() {
	earlier := map[string][]tenure{}
	for _, a := range r.tenures.all() {
		for _, b := range earlier[a.lock] {
			if a.confirmed.After(b.granted) && b.confirmed.After(a.granted) {
				r.violate("%s: %v, and %v", twoHolders, a, b)
			}
		}
		earlier[a.lock] = append(earlier[a.lock], a)
	}
}

func (t tenure) String() string {
	return fmt.Sprintf("%s through node %d, granted %s, confirmed %s", t.lock, t.node, clock(t.granted), clock(t.confirmed))
}

func clock(t time.Time) string { return t.UTC().Format("15:04:05.000") }
