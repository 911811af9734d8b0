// Package histograms copies the optimizer's histograms from the master to a follower.
//
// A follower executes the logged statements on histograms itself; see applier.Histograms. The copy supplies what that
// cannot: the master's random sample, its automatic updates, and the histograms that an earlier release has skipped.
// It never removes a histogram, because a former master can have the only one. The consistency check reports those.
package histograms

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/histogram"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/syntax"
	"github.com/phxsql/phxsql/paxos"
)

var (
	callList = peers.Declare[int, []histogram.Version]("histograms") // the request is the offset of a page
	callRead = peers.Declare[histogram.Column, histogram.Histogram]("histogram")
)

const (
	// The pause between two comparisons grows with the number of histograms, so that their share of the time is limited.
	basePause, pausePerHistogram = 30 * time.Second, 50 * time.Millisecond
	// minPause follows each comparison, also if it has failed or a statement has arrived.
	minPause = 2 * time.Second
	// stepTimeout limits the transfer of the list, and of each batch.
	stepTimeout = 30 * time.Second
	pageSize    = 2000
	// batchSize is the number of histograms for which the applier is stopped once.
	batchSize = 20
)

var errStatement = errors.New("a statement has entered the log meanwhile")

// Options configures New.
type Options struct {
	Peers   *peers.Peers
	Server  *mysqld.Server
	Journal *journal.Journal
	// Serves and Follows report whether this node is the master or a follower.
	Serves, Follows func() bool
	// CatchUp waits until the server has executed all transactions that were acknowledged before the call.
	CatchUp func(context.Context) error
	Logger  *slog.Logger
}

// Copier keeps this node's histograms equal to the master's.
type Copier struct {
	o        Options
	analyzed notify.Wakeup
	// compared holds the times of the last update, on the master and here, of the histograms that need no copy. Only
	// Run uses it.
	compared map[histogram.Column]times
}

type times struct{ master, own string }

// New returns a Copier that also answers the other members. It must be called before the transport starts.
func New(o Options) *Copier {
	c := &Copier{o: o, analyzed: notify.NewWakeup()}
	callList.Handle(o.Peers, func(ctx context.Context, _ paxos.NodeID, offset int) ([]histogram.Version, error) {
		return asMaster(ctx, c, func(ctx context.Context) ([]histogram.Version, error) { return c.page(ctx, offset) })
	})
	callRead.Handle(o.Peers, func(ctx context.Context, _ paxos.NodeID, column histogram.Column) (histogram.Histogram, error) {
		return asMaster(ctx, c, func(ctx context.Context) (histogram.Histogram, error) {
			return histogram.Read(ctx, o.Server.DB(), column)
		})
	})
	return c
}

// asMaster calls read once the server has committed every statement that a follower can have executed.
func asMaster[T any](ctx context.Context, c *Copier, read func(context.Context) (T, error)) (result T, err error) {
	if !c.o.Serves() {
		return result, peers.NotMaster()
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := c.o.CatchUp(ctx); err != nil {
		return result, err
	}
	return read(ctx)
}

func (c *Copier) page(ctx context.Context, offset int) ([]histogram.Version, error) {
	return histogram.List(ctx, c.o.Server.DB(), offset, pageSize)
}

// Observe must be called for each statement in the log. It does not block.
func (c *Copier) Observe(s journal.Statement) {
	if syntax.HeadingOf(s.Text, s.Mode).Is("analyze") {
		c.analyzed.Send()
	}
}

// Run compares and copies histograms until ctx is canceled.
func (c *Copier) Run(ctx context.Context) {
	for retry.Sleep(ctx, minPause) == nil {
		if !c.o.Follows() || c.o.Peers.Master() == 0 {
			continue
		}
		if err := c.synchronize(ctx); err != nil {
			c.o.Logger.Debug("histograms not copied", telemetry.KeyError, err)
			continue
		}
		select {
		case <-ctx.Done():
		case <-c.analyzed:
		case <-time.After(basePause + time.Duration(len(c.compared))*pausePerHistogram):
		}
	}
}

func (c *Copier) synchronize(ctx context.Context) error {
	changed, err := c.findChanged(ctx)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(changed, batchSize) {
		if err := c.copy(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// findChanged returns the master's histograms that have changed on either server since they were last compared.
func (c *Copier) findChanged(ctx context.Context) (changed []histogram.Column, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	master, err := collect(func(offset int) (page []histogram.Version, err error) {
		err = callList.AskMaster(ctx, c.o.Peers, offset, &page)
		return page, err
	})
	if err != nil {
		return nil, err
	}
	own, err := collect(func(offset int) ([]histogram.Version, error) { return c.page(ctx, offset) })
	if err != nil {
		return nil, err
	}
	before := c.compared
	c.compared = map[histogram.Column]times{}
	for column, updated := range master {
		if now := (times{updated, own[column]}); before[column] == now {
			c.compared[column] = now
		} else {
			changed = append(changed, column)
		}
	}
	return changed, nil
}

// collect returns the time of each histogram's last update.
func collect(read func(offset int) ([]histogram.Version, error)) (map[histogram.Column]string, error) {
	updated := map[histogram.Column]string{}
	for offset := 0; ; offset += pageSize {
		page, err := read(offset)
		for _, v := range page {
			updated[v.Column] = v.Updated
		}
		if err != nil || len(page) < pageSize {
			return updated, err
		}
	}
}

// copy stores those of the master's histograms that differ from this server's. Both servers must have executed the same
// statements, or a histogram could outlive its DROP HISTOGRAM, or be stored for another table of the same name.
func (c *Copier) copy(ctx context.Context, columns []histogram.Column) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	statement := c.o.Journal.LastStatement()
	if err := c.o.CatchUp(ctx); err != nil {
		return err
	}
	differing, err := c.fetchDiffering(ctx, columns)
	if err != nil || len(differing) == 0 {
		return err
	}
	if err := c.o.CatchUp(ctx); err != nil {
		return err
	}
	refusals, err := c.o.Server.Histograms.Copy(ctx, differing, func() error {
		if c.o.Journal.LastStatement() != statement {
			return errStatement
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.noteCopied(ctx, differing, refusals)
}

func (c *Copier) fetchDiffering(ctx context.Context, columns []histogram.Column) (differing []histogram.Histogram, err error) {
	for _, column := range columns {
		var master histogram.Histogram
		if err := callRead.AskMaster(ctx, c.o.Peers, column, &master); err != nil {
			return nil, err
		}
		own, err := histogram.Read(ctx, c.o.Server.DB(), column)
		switch {
		case err != nil:
			return nil, err
		case master.Data == "" || master.Data == own.Data:
			c.compared[column] = times{master.Version.Updated, own.Version.Updated}
		default:
			differing = append(differing, master)
		}
	}
	return differing, nil
}

// noteCopied also records the histograms that the server has refused, so that each version is tried only once.
func (c *Copier) noteCopied(ctx context.Context, copied []histogram.Histogram, refusals []error) error {
	for i, master := range copied {
		column := master.Version.Column
		if refusals[i] != nil {
			c.o.Logger.Warn("histogram not copied from the master", telemetry.KeyName, column.String(), telemetry.KeyError, refusals[i])
		}
		own, err := histogram.Read(ctx, c.o.Server.DB(), column)
		if err != nil {
			return err
		}
		c.compared[column] = times{master.Version.Updated, own.Version.Updated}
	}
	return nil
}
