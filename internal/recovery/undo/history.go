package undo

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/rowsearch"
)

// An undo transaction writes a marker to the log to name the transactions that it reverts. A marker
// is one of these prefixes, followed by a GTID set. The text is not valid SQL, so a client's
// statement cannot be mistaken for a marker. Markers are stored in the log, so their format must
// not change.
const (
	completeMarker = "PHXSQL UNDO OF "
	partialMarker  = "PHXSQL PARTIAL UNDO OF "
)

// earlierUndo is an undo transaction found in the log, recognized by its marker.
type earlierUndo struct {
	gtid     gtid.GTID
	reverted *gtid.Set
	partial  bool
}

// history determines the outcome of the selected transactions: in effect, rolled back or reverted.
type history struct {
	logCursor
	selected   *gtid.Set
	rolledBack gtid.Set             // GTIDs of the XA PREPARE and XA ROLLBACK of selected transactions that were rolled back
	prepared   map[string]gtid.GTID // selected XA transactions without an outcome, by XID
	undos      []earlierUndo
	scope      *scope
	table      *rowevent.Table // the table of the last row change
	// statement is the refusal for the first selected transaction that was logged as a statement.
	statement error
}

// inEffect splits the selected transactions into two sets: the transactions that still have to be
// reverted, and the transactions that an earlier undo has reverted.
//
// It also records in s what the selected transactions have changed.
func inEffect(ctx context.Context, r logReader, selected *gtid.Set, s *scope) (pending, reverted *gtid.Set, err error) {
	h := newHistory(selected, s)
	h.reader = r
	if err = h.read(ctx, h); err == nil {
		err = h.require(selected)
	}
	if err != nil {
		s.cluster = true // some of the changes are unknown
		for g := range selected.Minus(&h.seen).All() {
			if s.at.IsZero() || (g.Source == s.first.Source && g.GNO < s.first.GNO) {
				s.first, s.at = g, time.Time{}
			}
			break
		}
		return nil, nil, err
	}
	return h.decide()
}

func newHistory(selected *gtid.Set, s *scope) *history {
	return &history{selected: selected, prepared: map[string]gtid.GTID{}, scope: s}
}

// decide returns the result of inEffect, after the history has received the whole log.
func (h *history) decide() (pending, reverted *gtid.Set, err error) {
	if h.statement != nil {
		return nil, nil, h.statement
	}
	for xid, g := range h.prepared {
		return nil, nil, refuse("run XA ROLLBACK "+xid, "%s is an XA transaction that is prepared but not committed", g)
	}
	if reverted, err = h.reverted(); err != nil {
		return nil, nil, err
	}
	pending = h.selected.Minus(reverted)
	return pending.Minus(&h.rolledBack), h.selected.Minus(pending), nil
}

// reverted returns the transactions that earlier undos have reverted. An earlier undo does not
// count if it has itself been reverted, or if the current request is about to revert it. The
// request is refused if a selected transaction has been only partially reverted.
func (h *history) reverted() (*gtid.Set, error) {
	var complete, partial gtid.Set
	for _, u := range slices.Backward(h.undos) {
		switch {
		case complete.Contains(u.gtid) || h.selected.Contains(u.gtid):
		case !u.partial && !partial.Contains(u.gtid):
			complete.Union(u.reverted)
		case h.selected.Minus(u.reverted.Minus(&complete)).Equal(h.selected):
			partial.Union(u.reverted)
		default:
			return nil, refuse("to revert the rest, add "+u.gtid.String()+" to the command", "%s was already partially reverted by %s", u.reverted, u.gtid)
		}
	}
	return &complete, nil
}

// Begin implements rowevent.Handler.
func (h *history) Begin(at time.Time) bool {
	if h.scope.at.IsZero() && h.selected.Contains(h.current) {
		h.scope.first, h.scope.at = h.current, at
	}
	return true
}

// Statement implements rowevent.Handler. It tracks whether the selected XA transactions were
// committed or rolled back. The rows of an XA transaction are logged under the GTID of XA PREPARE,
// but XA COMMIT and XA ROLLBACK have a separate GTID.
func (h *history) Statement(schema, text string) error {
	verb, xid, isXA := rowsearch.ParseXA(text)
	first, open := h.prepared[xid]
	switch {
	case open && verb == "ROLLBACK":
		h.rolledBack.Add(first)
		h.rolledBack.Add(h.current)
		delete(h.prepared, xid)
	case open && verb == "COMMIT":
		delete(h.prepared, xid)
	case !h.selected.Contains(h.current):
	case !isXA:
		h.scope.addStatement(schema, text)
		if h.statement == nil {
			h.statement = needsRestore("%s contains more than row changes, and cannot be undone: %.80q", h.current, text)
		}
	case verb == "START":
		h.prepared[xid] = h.current
	case verb == "COMMIT":
		return refuse("add the GTID under which 'phxsql log find' shows its rows", "%s is only the XA COMMIT of a transaction", h.current)
	}
	return nil
}

// Annotation implements rowevent.Handler.
func (h *history) Annotation(text string) error {
	for _, prefix := range []string{completeMarker, partialMarker} {
		if list, ok := strings.CutPrefix(text, prefix); ok {
			set, err := gtid.ParseSet(list)
			h.addUndo(earlierUndo{h.current, set, prefix == partialMarker})
			return err
		}
	}
	return nil
}

// addUndo records a marker. An undo writes one with each statement, and is partial if any of them
// says so.
func (h *history) addUndo(u earlierUndo) {
	if last := len(h.undos) - 1; last >= 0 && h.undos[last].gtid == u.gtid {
		h.undos[last].partial = h.undos[last].partial || u.partial
		return
	}
	h.undos = append(h.undos, u)
}

// WantsRows implements rowevent.Handler. The decoder skips the rest of a transaction whose rows are
// not wanted, so the result is also true for an undo that can still turn out to be partial.
func (h *history) WantsRows() bool {
	if last := len(h.undos) - 1; last >= 0 && h.undos[last].gtid == h.current && !h.undos[last].partial {
		return true
	}
	return h.selected.Contains(h.current)
}

// Row implements rowevent.Handler.
func (h *history) Row(c *rowevent.RawChange) error {
	if c.Table != h.table && h.selected.Contains(h.current) {
		h.table = c.Table
		h.scope.addTables(table.Name{Schema: c.Table.Schema, Name: c.Table.Name})
	}
	return nil
}
