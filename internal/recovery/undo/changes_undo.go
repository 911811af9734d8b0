package undo

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/replication/rowsearch"
	"github.com/phxsql/phxsql/paxos"
)

// callUndo asks the master to take back transactions: api.UndoRequest -> api.UndoResult.
const callUndo = "undo"

// The limits of what an answer lists.
const (
	maxSteps     = 1000
	maxStepBytes = 1 << 20
)

// Undo is described at api.Undoer.
func (r *Changes) Undo(ctx context.Context, req api.UndoRequest) (api.UndoResult, error) {
	var res api.UndoResult
	err := r.o.Peers.AskMaster(ctx, callUndo, req, &res)
	return res, err
}

func (r *Changes) onUndo(ctx context.Context, _ paxos.NodeID, req api.UndoRequest) (api.UndoResult, error) {
	if !r.o.Serves() {
		return api.UndoResult{}, peers.NotMaster()
	}
	set, err := gtid.ParseSet(req.GTIDs)
	if err != nil {
		return api.UndoResult{}, err
	}
	res := undoSteps{UndoResult: api.UndoResult{Committed: req.Commit, Steps: []api.UndoStep{}}}
	changes, err := Collect(ctx, r.o.Journal, set)
	if err == nil {
		err = r.run(ctx, changes, req, &res)
	}
	if err != nil {
		return api.UndoResult{}, describeUndo(err)
	}
	res.Steps = append(res.Steps, res.done...)
	return res.UndoResult, nil
}

func describeUndo(err error) error {
	var refusal *Refusal
	var refused *mysql.MySQLError
	switch {
	case errors.As(err, &refusal):
		return api.Refused("cannot_undo", refusal.Error(), api.HintOf(err)).Because(err)
	case errors.As(err, &refused):
		return api.Refused("server_refused", "nothing is changed, as the server says: "+refused.Message, "if others use the rows now, try again").Because(err)
	case errors.Is(err, ErrOutcome):
		return api.Unavailable("outcome_unknown", err.Error(), "'phxsql log find' shows whether the rows were changed").Because(err)
	}
	return err
}

func (r *Changes) run(ctx context.Context, changes []rowevent.Change, req api.UndoRequest, res *undoSteps) error {
	conn, end, err := r.o.Server.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	o := Options{Commit: req.Commit, Overwrite: req.Overwrite, ServerVersion: r.o.ServerVersion, ServerID: uint32(r.o.Self)}
	if err := Run(ctx, conn, changes, o, res.add); err != nil || !req.Commit {
		return err
	}
	return r.confirm(ctx)
}

// confirm sees to it that what the server has committed is chosen: it may have been deposed
// meanwhile.
func (r *Changes) confirm(ctx context.Context) error {
	text, err := r.o.Server.GTIDExecuted(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOutcome, err)
	}
	set, err := gtid.ParseSet(text)
	if err == nil {
		err = r.o.Journal.WaitThrough(ctx, r.o.Chosen())
	}
	if err == nil && !r.o.Journal.Contains(set) {
		err = errors.New("the master has changed meanwhile")
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOutcome, err)
	}
	return nil
}

// undoSteps lists what is done to rows, up to a limit.
type undoSteps struct {
	api.UndoResult
	done  []api.UndoStep
	bytes int
}

func (s *undoSteps) add(step Step) {
	list := &s.done
	if step.Done {
		s.Rows++
	} else {
		s.Changed++
		list = &s.Steps
	}
	if len(*list) >= maxSteps/2 || s.bytes >= maxStepBytes {
		return
	}
	c := rowevent.Change{Schema: step.Schema, Table: step.Table, Before: step.From, After: step.To, Whole: true}
	a := api.UndoStep{Change: describeFound(rowsearch.Found{Change: &c}), Done: step.Done, Changed: step.Changed}
	for _, row := range [][]api.LogValue{a.Change.Before, a.Change.After} {
		for i := range row {
			if v := row[i].Value; v != nil {
				s.bytes += len(*v)
			}
		}
	}
	if s.bytes < 2*maxStepBytes {
		*list = append(*list, a)
	}
}
