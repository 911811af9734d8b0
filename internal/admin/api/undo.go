package api

import (
	"context"
	"net/http"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Undoer is a node that takes back transactions.
type Undoer interface {
	// Undo may be asked of any member; the cluster must have a master.
	Undo(ctx context.Context, req UndoRequest) (UndoResult, error)
}

// UndoRequest names transactions to take back.
type UndoRequest struct {
	// GTIDs is a set of them, as MySQL writes it.
	GTIDs string `json:"gtids"`
	// Commit makes it so; without it the answer tells what would be done.
	Commit bool `json:"commit,omitempty"`
	// Overwrite has rows that have changed since get what they were before the transactions.
	Overwrite bool `json:"overwrite,omitempty"`
	// By is who asks, in their own words.
	By string `json:"by,omitempty"`
}

// UndoResult tells what was done, or would be.
type UndoResult struct {
	Committed bool `json:"committed"`
	// Rows is how many changes of rows are taken back, and Changed how many are not, as the rows
	// have changed since.
	Rows    int `json:"rows"`
	Changed int `json:"changed"`
	// Steps are the first of them, those that are not done before all others.
	Steps []UndoStep `json:"steps"`
}

// UndoStep is what is done to one row.
type UndoStep struct {
	// Change is the reverse of what the log has: Before is what the transaction has made of the
	// row, After is what it was.
	Change LogChange `json:"change"`
	Done   bool      `json:"done"`
	// Changed says how the row has changed since, if it has.
	Changed string `json:"changed,omitempty"`
}

const (
	undoPath = "/v1/undo"
	// undoTimeout is how long it may take.
	undoTimeout = 10 * time.Minute
)

func (r *UndoRequest) check() error {
	if set, err := gtid.ParseSet(r.GTIDs); err != nil || set.Empty() {
		return badGTIDs(r.GTIDs)
	}
	return checkBy(r.By)
}

func (r *UndoRequest) note() []any {
	return []any{telemetry.KeyGTIDs, r.GTIDs, telemetry.KeyUser, r.By, telemetry.KeyAction, r.action()}
}

func (r *UndoRequest) action() string {
	switch {
	case !r.Commit:
		return "show"
	case r.Overwrite:
		return "overwrite"
	}
	return "commit"
}

func (s *Server) undoRoutes(route func(method, path string, h http.HandlerFunc)) {
	if k, ok := s.o.Node.(Undoer); ok {
		route("POST", undoPath, post(s, "undo asked", undoTimeout, k.Undo))
	}
}

// Undo takes back transactions, or tells what that would do.
func (c *Client) Undo(ctx context.Context, req UndoRequest) (UndoResult, error) {
	var res UndoResult
	err := c.do(ctx, "POST", undoPath, nil, req, &res)
	return res, err
}
