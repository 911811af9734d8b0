package tail

import (
	"bytes"
	"fmt"
	"maps"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// rowlessXA tracks prepared XA transactions that change no rows. A master logs such a transaction
// if, for example, it contains only a failed INSERT and a SAVEPOINT. A replica would stop with
// error 3898 when it applies the XA PREPARE. The Tail therefore replaces the XA PREPARE, and the
// matching XA COMMIT or XA ROLLBACK, with empty transactions. Only the goroutine of Tail.Run uses
// this type.
type rowlessXA struct {
	reader    queryevent.XAReader
	undecided map[string]bool    // XIDs of the rowless XA transactions that are not yet committed or rolled back
	omitted   map[gtid.GTID]bool // whether to replace each unproposed transaction; cached because the server resends transactions after a reconnect
}

// omitXAWithoutRows replaces the transaction just read with an empty transaction, if it belongs to
// an XA transaction that changes no rows; see rowlessXA.
func (s *stream) omitXAWithoutRows() error {
	if s.mode != grouping || !queryevent.MayBeXA(s.bl.Open()) {
		return nil
	}
	events := s.bl.Open()
	omit, err := s.t.rowless.omits(s.txn.GTID, events, s.t.proposed)
	if err != nil || !omit {
		return err
	}
	first, _, _ := binlog.Cut(events) // ignore the error, because the events were already validated
	empty, err := queryevent.EmptyReplacement(first, time.Unix(int64(first.Header().Timestamp), 0))
	if err != nil {
		return fmt.Errorf("read dump: %w: %w", ErrUnsuitableMaster, err)
	}
	s.bl.Replace(empty)
	s.txn.Size = uint64(len(empty))
	return nil
}

func (x *rowlessXA) omits(g gtid.GTID, events []byte, proposed *gtid.Set) (bool, error) {
	if omit, seen := x.omitted[g]; seen {
		return omit, nil
	}
	id, kind, err := x.reader.Read(bytes.NewReader(events))
	if err != nil {
		return false, fmt.Errorf("read dump: %w: %w", ErrUnsuitableMaster, err)
	}
	if kind != queryevent.XAPrepared && kind != queryevent.XADecided {
		return false, nil
	}
	if x.omitted == nil {
		x.undecided, x.omitted = map[string]bool{}, map[gtid.GTID]bool{}
	}
	maps.DeleteFunc(x.omitted, func(g gtid.GTID, _ bool) bool { return proposed.Contains(g) })
	omit := x.undecided[id] && kind == queryevent.XADecided
	delete(x.undecided, id)
	if kind == queryevent.XAPrepared && !x.reader.HasRows() {
		x.undecided[id], omit = true, true
	}
	x.omitted[g] = omit
	return omit, nil
}
