package main

import (
	"context"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
)

// undoNode is a fake node that reports one revertible row and one conflicting row.
type undoNode struct {
	request *api.UndoRequest
}

func (n undoNode) Undo(_ context.Context, req api.UndoRequest) (api.UndoResult, error) {
	*n.request = req
	id := "7"
	row := []api.LogValue{{Column: "id", Value: &id}}
	var recomputed []string
	if req.Overwrite {
		recomputed = []string{"shop.orders"}
	}
	return api.UndoResult{Committed: req.Commit, Recomputed: recomputed, Rows: 3, Changed: 1, Steps: []api.UndoStep{
		{Change: api.LogChange{Kind: api.LogDelete, Table: "shop.orders", Before: row}, Changed: "the row has changed since"},
		{Change: api.LogChange{Kind: api.LogInsert, Table: "shop.orders", After: row}, Done: true},
	}}, nil
}

func TestUndoCommand(t *testing.T) {
	var request api.UndoRequest
	cfg := node(t, &fakeNode{}, apiserver.Handle(api.Undo, undoNode{&request}.Undo))
	const one = "6e3b1a5e-7c1d-11f0-8a52-0242ac120002:7"
	code, out, errOut := phxsql(t, "", "undo", one, "--config", cfg)
	if want := `not done: delete  shop.orders  id=7  (the row has changed since)
insert  shop.orders  id=7
and 2 more
nothing would be reverted
`; code != exitFailed || out != want || request.Commit || request.Overwrite {
		t.Errorf("exit %d: %s%s, asked %+v", code, out, errOut, request)
	}
	code, out, errOut = phxsql(t, "", "undo", one, one[:36]+":9-10", "--yes", "--overwrite", "--partial", "--config", cfg)
	if code != exitDone || !strings.Contains(out, "row changes reverted: 3; skipped because of conflicts: 1") ||
		!strings.Contains(out, "warning: the stored generated columns of shop.orders") ||
		!request.Partial || !request.Commit || !request.Overwrite || request.GTIDs != one+","+one[:36]+":9-10" {
		t.Errorf("exit %d: %s%s, asked %+v", code, out, errOut, request)
	}
	for _, wrong := range [][]string{{}, {"4711"}} {
		if code, _, errOut := phxsql(t, "", append([]string{"undo", "--config", cfg}, wrong...)...); code != exitUsage || !strings.Contains(errOut, "hint: ") {
			t.Errorf("%v: exit %d: %s", wrong, code, errOut)
		}
	}
}
