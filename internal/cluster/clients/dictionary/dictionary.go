// Package dictionary reads the definitions that the proxy needs for its clients, from this node's server or from the
// leader's. A witness and a node whose server is down thereby serve their clients like any other node.
//
// A server describes objects only after it has executed all transactions in the caller's journal. It can be ahead of
// that journal.
package dictionary

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/coalesce"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

var (
	callPrograms = peers.Declare[pageRequest, page[sqladmin.Program]]("client_programs")
	callCascades = peers.Declare[pageRequest, page[cascade]]("client_cascades")
	callTraits   = peers.Declare[traitsRequest, diagnostics.Traits]("client_table_traits")
	callIsAdmin  = peers.Declare[string, bool]("client_is_connection_admin")
)

const (
	// applyTimeout limits the wait for a server to execute the caller's transactions.
	applyTimeout = 3 * time.Second
	// traitsTimeout limits a call of Traits, and traitsPause separates its attempts.
	traitsTimeout = 5 * time.Second
	traitsPause   = 50 * time.Millisecond
)

var errNoServer = errors.New("a witness has no server")

// Reader is safe for concurrent use, but Programs and Cascades can each have only one caller at a time.
type Reader struct {
	peers   *peers.Peers
	journal *journal.Journal
	local   *mysqld.Server
	witness func() bool // a running node can become one

	programs *list[sqladmin.Program]
	cascades *list[cascade]
	traits   coalesce.Queries[table.Name, traitsResult] // a member handles only a few calls at a time
}

type cascade struct {
	Parent   string   `json:"parent"`
	Children []string `json:"children"`
}

type traitsRequest struct {
	Executed string `json:"executed"`
	Schema   string `json:"schema"`
	Table    string `json:"table"`
}

type traitsResult struct {
	traits diagnostics.Traits
	err    error
}

// New returns a Reader that also answers the other members. It must be called before the transport starts.
func New(p *peers.Peers, j *journal.Journal, local *mysqld.Server, witness func() bool) *Reader {
	r := &Reader{peers: p, journal: j, local: local, witness: witness}
	r.programs = newList(r, callPrograms, r.localPrograms)
	r.cascades = newList(r, callCascades, r.localCascades)
	callTraits.Handle(p, func(ctx context.Context, _ paxos.NodeID, req traitsRequest) (diagnostics.Traits, error) {
		return r.localTraits(ctx, req)
	})
	callIsAdmin.Handle(p, func(ctx context.Context, _ paxos.NodeID, user string) (bool, error) {
		return r.localIsAdmin(ctx, user)
	})
	return r
}

// await waits until the local server has executed a GTID set.
func (r *Reader) await(ctx context.Context, executed string) error {
	if r.witness() {
		return errNoServer
	}
	if executed == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	return r.local.Replica.AwaitExecuted(ctx, executed)
}

// Programs returns the stored programs and views.
func (r *Reader) Programs(ctx context.Context) ([]sqladmin.Program, error) {
	return r.programs.get(ctx)
}

func (r *Reader) localPrograms(ctx context.Context) ([]sqladmin.Program, error) {
	return r.local.Sessions.Programs(ctx)
}

// Cascades implements changes.Cascades. It includes the logged actions, because servers can differ in what they log.
func (r *Reader) Cascades(ctx context.Context) (map[string][]string, error) {
	all, err := r.cascades.get(ctx)
	children := map[string][]string{}
	for _, c := range all {
		children[c.Parent] = c.Children
	}
	return children, err
}

func (r *Reader) localCascades(ctx context.Context) (all []cascade, err error) {
	children, err := r.local.Tables.Cascades(ctx)
	for parent := range children {
		all = append(all, cascade{parent, children[parent]})
	}
	return all, err
}

// Traits describes a table. It prefers the leader, whose server is the first to be current after a failover.
func (r *Reader) Traits(ctx context.Context, name table.Name) (diagnostics.Traits, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), traitsTimeout) // other callers share the result
	defer cancel()
	result := r.traits.Get(name, func() traitsResult {
		traits, err := r.findTraits(ctx, traitsRequest{r.journal.Executed().String(), name.Schema, name.Name})
		return traitsResult{traits, err}
	})
	return result.traits, result.err
}

func (r *Reader) findTraits(ctx context.Context, req traitsRequest) (traits diagnostics.Traits, err error) {
	for {
		err = callTraits.CallLeader(ctx, r.peers, req, &traits)
		if err == nil {
			return traits, nil
		}
		traits, err = r.localTraits(ctx, req)
		if err == nil || retry.Sleep(ctx, traitsPause) != nil {
			return traits, err
		}
	}
}

func (r *Reader) localTraits(ctx context.Context, req traitsRequest) (diagnostics.Traits, error) {
	ctx, cancel := context.WithTimeout(ctx, traitsTimeout)
	defer cancel()
	if err := r.await(ctx, req.Executed); err != nil {
		return diagnostics.Traits{}, err
	}
	return r.local.Tables.Traits(ctx, table.Name{Schema: req.Schema, Name: req.Table})
}

// IsConnectionAdmin reports whether an account with this user name may exceed the limit on connections.
func (r *Reader) IsConnectionAdmin(ctx context.Context, user string) (bool, error) {
	is, err := r.localIsAdmin(ctx, user)
	if err != nil {
		err = callIsAdmin.AskMaster(ctx, r.peers, user, &is)
	}
	return is, err
}

func (r *Reader) localIsAdmin(ctx context.Context, user string) (bool, error) {
	if r.witness() {
		return false, errNoServer
	}
	return r.local.Accounts.IsConnectionAdmin(ctx, user)
}
