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
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/rowsearch"
	"github.com/phxsql/phxsql/paxos"
)

// Lost identifies a command whose response was lost.
type Lost struct {
	Epoch uint64 // a log position within the epoch of the master that received the command
	// After is a log position. The command's commits, if any, come after this position, and the
	// session's earlier commits are at or before it.
	After      uint64
	Connection uint32
	Rows       bool // whether Find must count the changed rows
}

// Done describes what a command has committed.
type Done struct {
	Transactions int
	// Rows is set if all changes affect the same table. The following fields are valid only if Rows
	// is set.
	Rows                       bool
	Schema, Table              string
	Inserted, Updated, Deleted uint64
	// Column is the table's AUTO_INCREMENT column. First is the value of that column in the first
	// inserted row.
	Column string
	First  uint64
	// KeyedByAutoIncrement is set if the only change is an update of one row, and the AUTO_INCREMENT column
	// alone identifies that row.
	KeyedByAutoIncrement bool
}

// Log is this node's view of the replicated log.
type Log interface {
	Chosen() paxos.Instance
}

// Tables describes the local server's tables.
type Tables interface {
	// AutoIncrementColumn returns the AUTO_INCREMENT column of a table, or "" if it has none. It
	// fails if changing one row may change other rows of the same table.
	AutoIncrementColumn(ctx context.Context, schema, table string) (string, error)
}

// Finder implements proxy.Outcomes. It is safe for concurrent use.
type Finder struct {
	journal *journal.Journal
	log     Log
	tables  Tables
	await   func(ctx context.Context, gtids string) error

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

// New returns a Finder that reads the journal. The function await must wait until the local server
// has executed a GTID set.
func New(j *journal.Journal, log Log, t Tables, await func(ctx context.Context, gtids string) error) *Finder {
	return &Finder{journal: j, log: log, tables: t, await: await}
}

// Chosen implements proxy.Outcomes.
func (f *Finder) Chosen() uint64 { return uint64(f.log.Chosen()) }

// errCompressed means that the log does not show which session committed a transaction.
var errCompressed = errors.New("the log contains compressed transactions, which do not identify their session")

// Find implements proxy.Outcomes.
func (f *Finder) Find(ctx context.Context, l Lost) (Done, error) {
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
	d := Done{Transactions: len(own)}
	if l.Rows && len(own) == 1 {
		f.countRows(ctx, own[0], &d)
	}
	return d, nil
}

// committedBy returns the transactions that the connection committed after the log position
// l.After. It returns each transaction once. The log may contain a transaction twice, because a
// master appends a transaction again if it does not know whether the first attempt succeeded.
func committedBy(l Lost, list []journal.Commit) ([]gtid.GTID, error) {
	var own []gtid.GTID
	for _, c := range list {
		switch {
		case c.Instance <= paxos.Instance(l.After):
		case !c.Known:
			return nil, errCompressed
		case c.Thread == l.Connection && !slices.Contains(own, c.GTID):
			own = append(own, c.GTID)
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

// countRows adds the row changes of a transaction to d, if they can be determined.
func (f *Finder) countRows(ctx context.Context, g gtid.GTID, d *Done) {
	one := &gtid.Set{}
	one.Add(g)
	var table, first rowevent.Change
	singleTable := true
	_, err := rowsearch.Search(ctx, f.journal, rowsearch.Query{GTIDs: one}, func(x rowsearch.Found) error {
		c := x.Change
		if c == nil || (table.Table != "" && (c.Schema != table.Schema || c.Table != table.Table)) {
			singleTable = false
			return nil
		}
		table = rowevent.Change{Schema: c.Schema, Table: c.Table}
		switch {
		case c.Before == nil:
			if d.Inserted++; d.Inserted == 1 {
				first = *c
			}
		case c.After == nil:
			d.Deleted++
		default:
			if d.Updated++; d.Updated == 1 {
				first = *c
			}
		}
		return nil
	})
	if err != nil || !singleTable || table.Table == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	// Wait until the server has applied the transaction, because the server's table definition might be outdated until then.
	if f.await(ctx, one.String()) != nil {
		return
	}
	d.Schema, d.Table = table.Schema, table.Table
	if d.Column, err = f.tables.AutoIncrementColumn(ctx, table.Schema, table.Table); err != nil {
		return
	}
	if d.Inserted > 0 {
		d.First, err = generated(first.After, d.Column)
	}
	d.KeyedByAutoIncrement = d.Updated == 1 && d.Inserted+d.Deleted == 0 && identifiesRow(first, d.Column)
	d.Rows = err == nil
}

// applyTimeout limits the wait for the local server to apply a transaction. After the timeout, the
// row changes are treated as unknown.
const applyTimeout = 3 * time.Second

// maxExact is 2^53. From this value upward, different integers can compare as equal when they are
// converted to floating point.
const maxExact = 1 << 53

// identifiesRow reports whether a condition such as id = 5 on the AUTO_INCREMENT column can match
// only the changed row. This is true if the column is the whole primary key, and the row's value is
// less than maxExact.
func identifiesRow(c rowevent.Change, column string) bool {
	if column == "" || len(c.Key) != 1 || !strings.EqualFold(c.Key[0], column) {
		return false
	}
	n, err := generated(c.Before, column)
	return err == nil && n < maxExact
}

// generated reads the AUTO_INCREMENT column of a row.
func generated(row rowevent.Row, column string) (uint64, error) {
	if column == "" {
		return 0, nil
	}
	i := slices.IndexFunc(row, func(v rowevent.Value) bool { return strings.EqualFold(v.Column, column) })
	if i < 0 {
		return 0, fmt.Errorf("read column %s: the log does not have it", column)
	}
	return strconv.ParseUint(row[i].Text, 10, 64)
}
