package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// callCascades returns the foreign key actions of the called node's server.
var callCascades = peers.Declare[peers.Nothing, serverCascades]("binlog_cascades").Since(release.V5)

// serverCascades is binlogserver.Cascades with GTID sets as text.
type serverCascades struct {
	Tables   []string `json:"tables,omitempty"`
	Unlogged bool     `json:"unlogged,omitempty"`
	Before   string   `json:"before"`
	After    string   `json:"after"`
}

// cascadesKey records that the schema has foreign key actions, or has had them. Without it, a reader
// that starts in the past could not know of an action that has since been dropped.
const cascadesKey journal.Key[cascadeRecord] = "binlog.cascades"

type cascadeRecord struct {
	Exist bool `json:"exist,omitempty"`
	// Through is an executed GTID set from after the last action was dropped.
	Through string `json:"through,omitempty"`
}

const (
	cascadesEvery   = time.Second      // how often the leader checks whether DDL has run
	cascadesTimeout = 10 * time.Second // limits one read of the foreign keys
)

// cascadeRules implements binlogserver.CascadeRules.
type cascadeRules struct {
	streamSupport

	mu      sync.Mutex
	decoded paxos.Instance // the change of cascadesKey from which the following fields were decoded
	exist   bool
	through *gtid.Set
}

func newCascadeRules(s streamSupport) *cascadeRules {
	c := &cascadeRules{streamSupport: s, through: &gtid.Set{}}
	callCascades.Handle(s.peers, func(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (serverCascades, error) {
		found, err := c.readLocal(ctx)
		if err != nil {
			return serverCascades{}, err
		}
		return serverCascades{Tables: found.Tables, Unlogged: found.Unlogged, Before: found.Before.String(), After: found.After.String()}, nil
	})
	return c
}

// Read reads the leader's schema, or the local one if the leader does not tell.
func (c *cascadeRules) Read(ctx context.Context) (binlogserver.Cascades, error) {
	if leader, ok := c.otherLeader(); ok {
		limited, cancel := context.WithTimeout(ctx, cascadesTimeout)
		defer cancel()
		var found serverCascades
		if callCascades.Call(limited, c.peers, leader, peers.Nothing{}, &found) == nil {
			before, beforeErr := gtid.ParseSet(found.Before)
			after, afterErr := gtid.ParseSet(found.After)
			return binlogserver.Cascades{Tables: found.Tables, Unlogged: found.Unlogged, Before: before, After: after}, errors.Join(beforeErr, afterErr)
		}
	}
	return c.readLocal(ctx)
}

func (c *cascadeRules) readLocal(ctx context.Context) (found binlogserver.Cascades, err error) {
	ctx, cancel := context.WithTimeout(ctx, cascadesTimeout)
	defer cancel()
	if found.Before, err = c.localExecuted(ctx); err != nil {
		return found, err
	}
	children, err := c.db.Tables.Cascades(ctx)
	if err != nil {
		return found, err
	}
	found.Tables = slices.Compact(slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(children))...))))
	found.Unlogged = len(children) > 0 && !c.db.Options.LogsCascades()
	found.After, err = c.localExecuted(ctx)
	return found, err
}

// Recorded returns the value of cascadesKey. A value that cannot be decoded counts as existing actions.
func (c *cascadeRules) Recorded() (exist bool, through *gtid.Set) {
	s, _ := c.journal.Settings()
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := cascadesKey.ChangedAt(s); at != c.decoded {
		record, ok := cascadesKey.Lookup(s)
		set, err := gtid.ParseSet(record.Through)
		c.decoded, c.exist = at, record.Exist || !ok || err != nil
		if err == nil {
			c.through = set
		}
	}
	return c.exist, c.through
}

// Accepted reports whether 'phxsql reader allow' has named the reader.
func (c *cascadeRules) Accepted(r binlogserver.Reader) bool { return c.readers.kept.IsAllowed(r) }

// keepRecord updates cascadesKey after DDL, while this node is the leader. It runs until ctx is canceled.
func (c *cascadeRules) keepRecord(ctx context.Context) {
	var recorded paxos.Instance // the last statement that the record reflects, if known is set
	known := false
	for range retry.Every(ctx, cascadesEvery) {
		last := c.journal.LastStatement()
		switch {
		case !c.group.LeaseValid() || c.witness():
			known = false
		case !known || last != recorded:
			err := c.record(ctx)
			recorded, known = last, err == nil
			if err != nil {
				c.log.Debug("foreign keys not recorded", telemetry.KeyError, err)
			}
		}
	}
}

// record makes cascadesKey reflect all DDL that is in the log now.
func (c *cascadeRules) record(ctx context.Context) error {
	logged := c.journal.Executed()
	applied, err := retry.Within(ctx, cascadesTimeout, cascadesEvery/10, func() (bool, error) {
		set, err := c.localExecuted(ctx)
		return err == nil && set.ContainsSet(logged), err
	})
	if !applied {
		return errors.Join(errors.New("the server has not executed the log"), err)
	}
	found, err := c.readLocal(ctx)
	if exist, _ := c.Recorded(); err != nil || exist == (len(found.Tables) > 0) {
		return err
	}
	record := cascadeRecord{Exist: true}
	if len(found.Tables) == 0 {
		record = cascadeRecord{Through: found.After.String()}
	}
	_, err = c.settings.Change(ctx, func(*journal.Settings) (entry.Change, error) { return cascadesKey.Change("", record) })
	return err
}

// listReaders lists the clients that read the binary log, with a note if the log lacks the rows that
// foreign keys change.
func (a *Agent) listReaders(ctx context.Context) (api.ReaderList, error) {
	list, err := a.readers.Readers(ctx)
	if err != nil {
		return list, err
	}
	if found, err := a.readers.cascades.readLocal(ctx); err == nil && found.Unlogged { // readers are listed even if mysqld is down
		list.Notes = append(list.Notes, api.CascadesNote+display.List(found.Tables, 10)+" without logging them. Replicas repeat these changes, "+
			"and other readers are refused unless 'phxsql reader allow' names them")
	}
	return list, nil
}
