package undo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// rolePoll is how often a running undo checks that its node is still the master.
	rolePoll   = 50 * time.Millisecond
	repeatHint = "repeat the command; transactions that are already reverted are skipped"
)

// callUndo asks the master to revert transactions.
var callUndo = peers.Declare[api.UndoRequest, api.UndoResult]("undo")

var errDemoted = errors.New("the master changed during the undo")

// Undo implements the admin API call api.Undo.
func (r *Changes) Undo(ctx context.Context, req api.UndoRequest) (api.UndoResult, error) {
	var res api.UndoResult
	err := callUndo.AskMaster(ctx, r.o.Peers, req, &res)
	if req.Commit && errors.Is(err, transport.ErrConnectionLost) {
		err = describeUndo(fmt.Errorf("%w: %w", errOutcome, err))
	}
	return res, err
}

func (r *Changes) onUndo(ctx context.Context, _ paxos.NodeID, req api.UndoRequest) (api.UndoResult, error) {
	if !r.o.IsMaster() {
		return api.UndoResult{}, peers.NotMaster()
	}
	res, err := r.runAsMaster(ctx, req)
	if err == nil && res.Committed {
		err = r.confirm(ctx)
	}
	if err != nil {
		return api.UndoResult{}, describeUndo(err)
	}
	if req.Commit && !res.Committed {
		reason := fmt.Sprintf("nothing was changed, because %d of %d row changes conflict: %s", res.Changed, res.Changed+res.Rows, summarize(res.Steps))
		return api.UndoResult{}, api.Refused("undo_conflict", printable(reason), api.UndoConflictHint)
	}
	return res, nil
}

// runAsMaster runs an undo on this node, which must be the master. It cancels the undo if the node
// is demoted, because the undo's row locks would block replication.
func (r *Changes) runAsMaster(ctx context.Context, req api.UndoRequest) (api.UndoResult, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for retry.Sleep(ctx, rolePoll) == nil {
			if !r.o.IsMaster() {
				cancel(errDemoted)
			}
		}
	}()
	conn, end, err := r.o.Server.Session(ctx)
	if err != nil {
		return api.UndoResult{}, err
	}
	defer end()
	scratch, endScratch, err := r.o.Server.Session(ctx)
	if err != nil {
		return api.UndoResult{}, err
	}
	defer endScratch()
	res, err := run(ctx, environment{
		conn: conn, scratch: scratch, spoolDir: r.o.SpoolDir, serverVersion: r.o.ServerVersion(), serverID: uint32(r.o.Self),
		backups: r.o.Backups, writable: r.o.Writable,
		openLog: func(set *gtid.Set) (logReader, error) { return journal.ReadFor(r.o.Journal, set) },
	}, req)
	if err != nil && !errors.Is(err, errOutcome) && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return res, err
}

func describeUndo(err error) error {
	var refused *refusal
	var server *mysql.MySQLError
	switch {
	case errors.Is(err, errOutcome):
		return api.Unavailable("outcome_unknown", err.Error(), repeatHint).Because(err)
	case errors.Is(err, errDemoted), errors.Is(err, mysql.ErrInvalidConn):
		return api.Unavailable("undo_interrupted", "nothing was changed: "+printable(err.Error()), "repeat the command").Because(err)
	case errors.As(err, &refused):
		return api.Refused("cannot_undo", printable(refused.Error()), hint.Of(err)).Because(err)
	case wire.HasCode(err, wire.CodePreventedByOption):
		return api.Unavailable("undo_interrupted", "nothing was changed: the master has become read-only", "repeat the command").Because(err)
	case errors.As(err, &server):
		return api.Refused("server_refused", "nothing was changed: "+printable(err.Error()),
			"if other sessions are using the rows, repeat the command").Because(err)
	}
	return err
}

// printable replaces the control characters in text. Names and row values can contain such
// characters.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

// confirm verifies that a committed undo cannot be lost in a failover. It checks that every
// transaction that the server has committed is in the replicated log.
func (r *Changes) confirm(ctx context.Context) error {
	set, err := r.o.Server.ExecutedSet(ctx)
	if err == nil {
		err = r.o.Journal.WaitThrough(ctx, r.o.Chosen())
	}
	if err == nil && !r.o.Journal.Contains(set) {
		err = errDemoted
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errOutcome, err)
	}
	return nil
}
