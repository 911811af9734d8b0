package determinism

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Some hazards cannot be refused: an event runs without a client, and dynamic SQL can compute its
// table. Others depend on what happens after the examination. The tables are then in doubt. When
// the session commits, the master has them compared, and repairs them in its own favor.

// doubts lists the tables that must be compared after a commit.
type doubts struct {
	tables []table.Name
	all    bool // all tables of the transaction that depend on the time zone
	// The table zoned is in doubt unless the transaction is logged with the time zone zone.
	zone  string
	zoned table.Name
}

func (d *doubts) add(name table.Name) {
	if !slices.Contains(d.tables, name) {
		d.tables = append(slices.Clip(d.tables), name)
	}
}

// sessionDoubts holds the doubts of a session until its first commit after the command that has
// raised them.
type sessionDoubts struct {
	doubts
	running bool
	stop    func() bool // cancels the removal at the end of the session
}

// noteDoubts records the doubts of a command. The result is nil, or must be called when the command
// has ended.
func (m *Master) noteDoubts(ctx context.Context, connection uint32, d doubts) (done func()) {
	if len(d.tables) == 0 && !d.all && d.zone == "" {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if earlier := m.doubts[connection]; earlier != nil {
		earlier.stop()
		for _, name := range earlier.tables {
			d.add(name)
		}
		d.all = d.all || earlier.all
		if d.zone == "" {
			d.zone, d.zoned = earlier.zone, earlier.zoned
		}
	}
	own := &sessionDoubts{doubts: d, running: true}
	m.doubts[connection] = own
	own.stop = context.AfterFunc(ctx, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.doubts[connection] == own {
			delete(m.doubts, connection)
		}
	})
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		own.running = false
	}
}

func (m *Master) takeDoubts(connection uint32) doubts {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.doubts[connection]
	if d == nil {
		return doubts{}
	}
	if !d.running {
		d.stop()
		delete(m.doubts, connection)
	}
	return d.doubts
}

// resolveDoubts is called for each transaction with rows. The parameter logged is the time zone
// that the node has added to it, if any.
func (a *Amender) resolveDoubts(ctx context.Context, begin, rest []byte, logged string) {
	m := a.m
	d := m.takeDoubts(queryevent.Connection(begin))
	if d.zone != "" && logged != "" && !strings.EqualFold(d.zone, logged) {
		d.add(d.zoned)
	}
	if d.all {
		d.tables = slices.Concat(d.tables, a.zonedTables(ctx, rest))
	}
	m.suspect(d.tables)
	a.resolveDoubtsOfEvents(ctx, begin, rest)
}

// zonedTables returns the tables of a transaction that may depend on the time zone, without a
// query.
func (a *Amender) zonedTables(ctx context.Context, events []byte) []table.Name {
	return slices.DeleteFunc(mappedTables(events), func(name table.Name) bool {
		t, known := a.traitsOf(ctx, []byte(name.Schema), []byte(name.Name))
		return known && !t.zoned
	})
}

// A comparison starts again at each request, and a planned switchover waits for it. The requests
// for a table that is in doubt all the time are therefore spaced out, with a pause that doubles
// within these limits.
const (
	minDoubtPause = time.Second
	maxDoubtPause = time.Hour
)

// pacedTable is a table whose comparison has recently been requested.
type pacedTable struct {
	pause time.Duration
	again bool // it has been in doubt during the pause
}

// suspect requests a comparison of each table now, or at the end of its pause.
func (m *Master) suspect(tables []table.Name) {
	for _, name := range tables {
		m.mu.Lock()
		p, paused := m.paced[name]
		if paused {
			p.again = true
		} else {
			p = &pacedTable{pause: minDoubtPause}
			m.paced[name] = p
		}
		m.mu.Unlock()
		if !paused {
			m.requestComparison(name, p)
		}
	}
}

// EndPauses requests the comparisons that wait for the end of a pause. A planned switchover calls
// it, so that it waits for them too.
func (m *Master) EndPauses() {
	var waiting []table.Name
	m.mu.Lock()
	for name, p := range m.paced {
		if p.again {
			waiting, p.again = append(waiting, name), false
		}
	}
	m.mu.Unlock()
	m.o.Suspect(waiting)
}

func (m *Master) requestComparison(name table.Name, p *pacedTable) {
	m.o.Suspect([]table.Name{name})
	time.AfterFunc(p.pause, func() {
		m.mu.Lock()
		again := p.again
		p.again, p.pause = false, min(2*p.pause, maxDoubtPause)
		if !again {
			delete(m.paced, name)
		}
		m.mu.Unlock()
		if again {
			m.requestComparison(name, p)
		}
	})
}
