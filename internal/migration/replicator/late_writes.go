package replicator

import (
	"context"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// checkNothingFollows returns an error if the source has changed replicated data after the position
// last. Read-only mode does not stop replication appliers, nor, without super_read_only, privileged
// accounts. A log rotation is tolerated; for transactions, see transaction.isLateWrite.
func (f *Replicator) checkNothingFollows(ctx context.Context, st State, src *source, last binlogPos) error {
	e, err := src.end(ctx)
	if err != nil {
		return err
	}
	end := e.pos()
	if !end.after(last) {
		return nil
	}
	creds, err := f.account.login(st)
	if err != nil {
		return err
	}
	txn := &transaction{body: spool{dir: f.o.Dir}}
	defer txn.body.reset()
	r := &stream{file: last.file, pos: last.position, events: eventReader{filter: st.Filter, protected: st.Protected, txn: txn}}
	if err := f.request(ctx, r, creds, dumpStart{file: last.file, position: last.position, probe: true}); err != nil {
		return err
	}
	defer r.conn.Close() //nolint:errcheck // the connection was only used for reading
	defer context.AfterFunc(ctx, func() { _ = r.conn.Close() })()
	_ = r.conn.SetDeadline(time.Now().Add(readTimeout))
	if found, err := r.findLateWrite(end); err != nil || !found {
		return err
	}
	return api.Refused("source_writes",
		fmt.Sprintf("the source has committed a transaction after %s:%d although it is read-only", last.file, last.position),
		"find the writer with SHOW BINLOG EVENTS there, stop it, and repeat the command")
}

// findLateWrite reads the stream up to a position, and reports whether a transaction in that part
// prevents the cut-over.
func (r *stream) findLateWrite(end binlogPos) (bool, error) {
	for inside := false; inside || end.after(binlogPos{file: r.file, position: r.pos}); {
		h, head, err := r.events.header()
		if err != nil {
			return false, err
		}
		switch h.Type {
		case binlog.GTID, binlog.GTIDTagged, binlog.AnonymousGTID: // the transaction needs no GTID in the cluster's log
			inside, err = true, r.events.begin(h, head)
		default:
			inside, err = r.event(h, head, inside)
		}
		if err != nil {
			return false, err
		}
		r.advance(h)
		if r.events.txn.isLateWrite() {
			return true, nil
		}
	}
	return false, nil
}
