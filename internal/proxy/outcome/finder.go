// Package outcome uses the replicated log to determine what happened to a command whose master was
// lost before it responded.
//
// An epoch is the period during which one node is the master. The search for the command's commits
// waits until Paxos has chosen the log entry that begins the next epoch. The outcome is then final,
// because any later log entry from the old master is ignored. The search covers only the log after
// the session's previous response, so earlier commits are not attributed to the command.
//
// A session's transactions are recognized by the connection ID in their binary log events. This is
// reliable for two reasons. An epoch has one server process, which repeats an ID only after 2^32
// connections. And changing the logged ID (pseudo_thread_id) requires SESSION_VARIABLES_ADMIN.
package outcome

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/rowsearch"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/paxos"
)

// Lost identifies a command whose response was lost.
type Lost struct {
	Epoch uint64 // a log position within the epoch of the master that received the command
	// After is a log position. The command's commits, if any, come after this position, and the
	// session's earlier commits are at or before it.
	After      uint64
	Connection uint32
}

// Done describes what a command has committed.
type Done struct {
	Transactions int
	// The following fields describe the last transaction. They are set only if the verdict depends on them.
	DDL    string  // the logged text
	Rows   *Rows   // nil if they are not known
	Joined []*Rows // in place of Rows, for each table of a multi-table statement
	// OnlyRows is set if it certainly consists of row changes, and so is no DDL.
	OnlyRows bool
}

// Log is this node's view of the replicated log.
type Log interface {
	Chosen() paxos.Instance
}

// Tables returns the traits that a table had at a log position, or fails if it cannot tell.
type Tables func(ctx context.Context, name table.Name, position uint64) (diagnostics.Traits, error)

// Finder implements proxy.Outcomes. It is safe for concurrent use.
type Finder struct {
	journal *journal.Journal
	log     Log
	tables  Tables

	mu    sync.Mutex // held while the log is read, so that concurrent lookups after a failover read their common range only once
	cache commitRange
}

// commitRange caches the part of the log that was read last: the transactions from a log position
// to the end of an epoch.
type commitRange struct {
	from, end paxos.Instance
	list      []journal.Commit
}

// cacheTTL is how long a commitRange is cached. A short time is enough, because all lookups happen
// soon after a failover.
const cacheTTL = time.Minute

// New returns a Finder that reads the journal.
func New(j *journal.Journal, log Log, t Tables) *Finder {
	return &Finder{journal: j, log: log, tables: t}
}

// Chosen implements proxy.Outcomes.
func (f *Finder) Chosen() uint64 { return uint64(f.log.Chosen()) }

// errCompressed means that the log does not show which session committed a transaction.
var errCompressed = errors.New("the log contains compressed transactions, which do not identify their session")

// Find implements proxy.Outcomes.
func (f *Finder) Find(ctx context.Context, l Lost, s *Statement) (Done, error) {
	end, err := journal.EpochEnd(ctx, f.journal, paxos.Instance(l.Epoch))
	if err != nil {
		return Done{}, err
	}
	if paxos.Instance(l.After) >= end { // the command was sent after the epoch had ended, so anything that it wrote is void
		return Done{}, nil
	}
	list, err := f.commits(ctx, paxos.Instance(l.After), end)
	if err != nil {
		return Done{}, err
	}
	own, err := committedBy(l, list)
	if err != nil || len(own) == 0 {
		return Done{}, err
	}
	d := f.examine(ctx, own[len(own)-1], s)
	d.Transactions = len(own)
	return d, nil
}

// committedBy returns the transactions that the connection committed after the log position
// l.After. It returns each transaction once. The log may contain a transaction twice, because a
// master appends a transaction again if it does not know whether the first attempt succeeded.
func committedBy(l Lost, list []journal.Commit) ([]journal.Commit, error) {
	var own []journal.Commit
	for _, c := range list {
		switch {
		case c.Instance <= paxos.Instance(l.After):
		case !c.Known:
			return nil, errCompressed
		case c.Thread == l.Connection && !slices.ContainsFunc(own, func(o journal.Commit) bool { return o.GTID == c.GTID }):
			own = append(own, c)
		}
	}
	return own, nil
}

func (f *Finder) commits(ctx context.Context, after, end paxos.Instance) ([]journal.Commit, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cache.end != end || f.cache.from > after+1 {
		from, list, err := journal.Commits(ctx, f.journal, after, end)
		if err != nil {
			return nil, err
		}
		f.cache = commitRange{from, end, list}
		time.AfterFunc(cacheTTL, func() { f.evict(end) })
	}
	return f.cache.list, nil
}

func (f *Finder) evict(end paxos.Instance) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cache.end == end {
		f.cache = commitRange{}
	}
}

// examine reads what the verdict on a statement needs from its last transaction. It omits what it cannot determine.
func (f *Finder) examine(ctx context.Context, c journal.Commit, s *Statement) (d Done) {
	o := s.outline()
	if joined := s.joinedTables(o); joined != nil {
		d.Joined, _, _ = f.read(ctx, c, s.Mode, joined)
		return d
	}
	var targets []table.Name
	if target := s.target(o); target.Name != "" {
		targets = append(targets, target)
	} else if !isDDL(o.Tokens) || !s.needsLoggedDDL() {
		return d
	}
	var changes []*Rows
	if changes, d.DDL, d.OnlyRows = f.read(ctx, c, s.Mode, targets); changes != nil {
		d.Rows = changes[0]
	}
	return d
}

// read returns a transaction's changes to each of the tables, or nil if they are not known, and its DDL. The last
// result is that of Done.OnlyRows.
func (f *Finder) read(ctx context.Context, c journal.Commit, mode sqltext.Mode, tables []table.Name) (changes []*Rows, text string, onlyRows bool) {
	complete, described := true, true
	for _, name := range tables {
		traits, err := f.tables(ctx, name, uint64(c.Instance))
		described = described && err == nil
		changes = append(changes, &Rows{Table: traits})
	}
	one := &gtid.Set{}
	one.Add(c.GTID)
	absent, err := rowsearch.Search(ctx, f.journal, rowsearch.Query{GTIDs: one}, func(x rowsearch.Found) error {
		switch {
		case x.Change != nil:
			onlyRows = true
			for i, rows := range changes {
				rows.add(tables[i], x.Change)
			}
		case isDDL(sqltext.Head(x.Statement, mode, 3)):
			text = x.Statement
		default:
			complete = false
		}
		return nil
	})
	// CREATE TABLE ... SELECT needs no traits if its logged definition has no generated ID.
	described = described || (text != "" && !strings.Contains(text, "AUTO_INCREMENT"))
	complete = complete && err == nil && absent.GTIDs.Empty()
	onlyRows = onlyRows && complete && text == ""
	if !complete || !described {
		return nil, text, onlyRows
	}
	return changes, text, onlyRows
}
