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
	rolledBack gtid.Set             // GTIDs of the XA PREPARE and XA ROLLBACK of transactions that were rolled back
	prepared   map[string]gtid.GTID // XA transactions without an outcome, by XID
	lastXA     gtid.GTID            // the latest XA transaction
	undos      []earlierUndo
	scope      *scope
	table      *rowevent.Table // the table of the last row change
	// statement is the refusal for the first selected transaction that was logged as a statement.
	statement error
}

// selection says which transactions are in effect.
type selection struct {
	// pending holds the selected transactions that still have to be reverted, and reverted those that
	// an earlier undo has reverted.
	pending, reverted *gtid.Set
	// void holds all transactions, selected or not, that were rolled back or completely reverted.
	void *gtid.Set
	// undos maps each complete undo that is in effect to the transactions that it has reverted.
	undos map[gtid.GTID]*gtid.Set
}

// inEffect determines the outcome of the selected and the later transactions. It also records in s
// what the selected transactions have changed.
func inEffect(ctx context.Context, r logReader, selected *gtid.Set, s *scope) (_ selection, err error) {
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
		return selection{}, err
	}
	return h.decide()
}

func newHistory(selected *gtid.Set, s *scope) *history {
	h := &history{selected: selected, prepared: map[string]gtid.GTID{}, scope: s}
	h.filter = func(*rowevent.Table) bool { return selected.Contains(h.current) }
	return h
}

// decide returns the result of inEffect, after the history has received the whole log.
func (h *history) decide() (s selection, err error) {
	if h.statement != nil {
		return s, h.statement
	}
	for xid, g := range h.prepared {
		if h.selected.Contains(g) {
			return s, refuse("run XA ROLLBACK "+xid, "%s is an XA transaction that is prepared but not committed", g)
		}
	}
	s.undos = map[gtid.GTID]*gtid.Set{}
	if s.void, err = h.reverted(s.undos); err != nil {
		return s, err
	}
	s.reverted = h.selected.Minus(h.selected.Minus(s.void))
	s.void.Union(&h.rolledBack)
	s.pending = h.selected.Minus(s.void)
	return s, nil
}

// reverted returns the transactions that earlier undos have reverted. An earlier undo does not
// count if it has itself been reverted, or if the current request is about to revert it. The
// request is refused if a selected transaction has been only partially reverted. The map receives
// the undos that count.
func (h *history) reverted(undos map[gtid.GTID]*gtid.Set) (*gtid.Set, error) {
	var complete, partial gtid.Set
	for _, u := range slices.Backward(h.undos) {
		switch {
		case complete.Contains(u.gtid) || h.selected.Contains(u.gtid):
		case !u.partial && !partial.Contains(u.gtid):
			complete.Union(u.reverted)
			undos[u.gtid] = u.reverted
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

// Statement implements rowevent.Handler. It tracks whether XA transactions were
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
	case open && verb == "COMMIT" && (h.selected.Contains(first) || !h.selected.Contains(h.current)):
		delete(h.prepared, xid)
	case verb == "START":
		h.prepared[xid], h.lastXA = h.current, h.current
	case !h.selected.Contains(h.current):
	case !isXA:
		h.scope.addStatement(schema, text)
		if h.statement == nil {
			h.statement = needsRestore("%s contains more than row changes, and cannot be undone: %.80q", h.current, text)
		}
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
// not wanted, so the result is also true for an undo that can still turn out to be partial, and for
// an XA transaction, which can end with a one-phase commit.
func (h *history) WantsRows() bool {
	if last := len(h.undos) - 1; last >= 0 && h.undos[last].gtid == h.current && !h.undos[last].partial {
		return true
	}
	return h.selected.Contains(h.current) || h.current == h.lastXA
}

// Row implements rowevent.Handler.
func (h *history) Row(c *rowevent.RawChange) error {
	if c.Table != h.table && h.selected.Contains(h.current) {
		h.table = c.Table
		h.scope.addTables(table.Name{Schema: c.Table.Schema, Name: c.Table.Name})
	}
	return nil
}
