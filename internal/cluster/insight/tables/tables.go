// Package tables reports the largest tables, tables without a key, redundant indexes and
// AUTO_INCREMENT columns that are running out of values. It reads the data dictionary and InnoDB's
// statistics on request, and the counters also periodically.
// It reads no rows, changes nothing and does not suggest new indexes.
package tables

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/coalesce"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// timeLimit is the time limit of an inspection. When it expires, the member returns an
	// incomplete report on the tables inspected so far.
	timeLimit = 20 * time.Second
)

var callReport = peers.Declare[api.TableQuery, api.TableReport]("table_report")

// Options configures a Reporter.
type Options struct {
	Self  paxos.NodeID
	Peers *peers.Peers
	// Server queries this node's mysqld. It is nil on a witness.
	Server *sqladmin.Client
}

// Reporter produces table reports. It is safe for concurrent use, and runs one inspection at a time.
type Reporter struct {
	o       Options
	running coalesce.Queries[api.TableQuery, outcome]
}

type outcome struct {
	report api.TableReport
	err    error
}

// New returns a Reporter, and registers the call that it answers for other members.
func New(o Options) *Reporter {
	r := &Reporter{o: o}
	callReport.Handle(o.Peers, r.own)
	return r
}

// Report returns the table report for api.GetTables. It inspects the master, because only the
// master's AUTO_INCREMENT counters include the values that rolled-back and ignored inserts have
// used up. If no master is reachable, it inspects this node's server.
func (r *Reporter) Report(ctx context.Context, q api.TableQuery) (res api.TableReport, err error) {
	if master := r.o.Peers.Master(); master != 0 && r.o.Peers.Reaches(master) {
		err = callReport.Call(ctx, r.o.Peers, master, q, &res)
		return res, err
	}
	if r.o.Server == nil {
		return res, api.Unavailable(problem.NoMaster, "there is no master, and this node is a witness", "ask another member with --addr")
	}
	res, err = r.own(ctx, r.o.Self, q)
	res.Incomplete = append([]string{"there is no master, so the data can be stale and AUTO_INCREMENT counters too low"}, res.Incomplete...)
	return res, err
}

func (r *Reporter) own(ctx context.Context, _ paxos.NodeID, q api.TableQuery) (api.TableReport, error) {
	if r.o.Server == nil {
		return api.TableReport{}, peers.NotMaster()
	}
	// Do not cancel the inspection if this caller disconnects, because other callers may be waiting
	// for the same result.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeLimit)
	defer cancel()
	got := r.running.Get(q, func() outcome {
		report, err := inspect(ctx, r.o.Server, q)
		return outcome{report, err}
	})
	if _, refused := errors.AsType[*api.Error](got.err); got.err != nil && !refused {
		return api.TableReport{}, api.Unavailable("tables_unavailable", fmt.Sprintf("member %d cannot list its tables: %v", r.o.Self, got.err),
			"check 'phxsql status', then try again")
	}
	got.report.Member = r.o.Self
	return got.report, got.err
}
