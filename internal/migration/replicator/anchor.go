package replicator

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// A plain MySQL server reuses file names, positions and GTIDs after RESET MASTER, and after it has
// lost the end of its binary log. A replica then mistakes new transactions for ones that it already
// has, and silently skips them. To detect this, the leader remembers a binary log position that it
// has read, called the anchor, and verifies that the source's binary log still contains the anchor.
// If verification is impossible, the cut-over compares all rows again. For a source that is a
// cluster, see checkContinuity.

// errLogReset means that the source's binary log does not continue the one that the cluster has
// read.
var errLogReset = errors.New("the source's binary log was reset or truncated, so the cluster may lack transactions")

// anchor is a point in the source's binary log that the leader has read. If that point later
// disappears, the binary log was reset. The zero value means that no point is known.
type anchor struct {
	Server   string `json:"server"` // server_uuid
	File     string `json:"file"`
	Position uint64 `json:"position"`
	// Created is the timestamp of the file's format description event. It distinguishes files with
	// the same name.
	Created uint32 `json:"created"`
}

func (a anchor) pos() binlogPos { return binlogPos{file: a.File, position: a.Position} }

// beyond reports whether the anchor is past the given end of the source's binary log. It returns
// false if the two file names differ in more than their sequence number, because such positions
// cannot be compared.
func (a anchor) beyond(end binlogEnd) bool {
	base := func(file string) string { return strings.TrimSuffix(file, path.Ext(file)) }
	return base(a.File) == base(end.file) && a.pos().after(end.pos())
}

// newestAnchor holds the latest point in the source's binary log that this node has read. It is
// safe for concurrent use.
type newestAnchor struct {
	mu  sync.Mutex
	own string // State.Own of the import that the anchor belongs to
	at  anchor
}

// get returns the newest anchor. If this node has not read from the source yet, get returns the
// anchor that was recorded at the start of the import.
func (n *newestAnchor) get(st State) anchor {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.own != st.Own {
		return st.Anchor
	}
	return n.at
}

func (n *newestAnchor) set(st State, a anchor) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.own, n.at = st.Own, a
}

// advance moves the anchor forward to the given position. It ignores a position that is before the
// current anchor, or that is in a recreated file with the same name as the anchor's file. Both can
// result from RESET MASTER on the source, and moving the anchor would hide the reset.
func (n *newestAnchor) advance(st State, a anchor) {
	switch old := n.get(st); {
	case a == anchor{}, a.File == old.File && a.Created != old.Created:
	case a.pos().after(old.pos()):
		n.set(st, a)
	}
}

// verifyAnchor detects a reset of the source's binary log. It returns errLogReset if the last
// position that this node has read (the anchor) no longer exists there. The check is impossible if
// the anchor's file was purged or belongs to another server. In that case, verifyAnchor makes the
// cut-over compare all rows again.
func (f *Replicator) verifyAnchor(ctx context.Context, st State, src *source) error {
	a := f.anchor.get(st)
	if a == (anchor{}) {
		return nil
	}
	info, err := src.info(ctx)
	if err != nil {
		return err
	}
	if info.uuid == a.Server {
		if err := f.findAnchor(ctx, st, src, a); !errors.Is(err, ErrPurged) {
			return err
		}
	}
	f.o.Logger.Info("continuity of the source's binary log not verified, the cut-over compares all rows again", telemetry.KeyAddr, st.Addr())
	f.cutover.altered.record(nil)
	f.anchor.set(st, anchor{})
	return nil
}

// verifyIfStalled detects a reset of the source's binary log while the stream is connected. After a
// reset, the source can keep sending heartbeats for the deleted file. The stream is then idle
// although it has not reached the end of the binary log. verifyIfStalled calls verifyAnchor only if
// the stream is in that state. After a successful check, it stores the end position in *verified,
// and does not check again until the end position changes.
func (f *Replicator) verifyIfStalled(ctx context.Context, st State, r *stream, src *source, end binlogEnd, verified *binlogPos) error {
	at := end.pos()
	if _, idle := r.age(); !idle || at == f.anchor.get(st).pos() || at == *verified {
		return nil
	}
	err := f.verifyAnchor(ctx, st, src)
	if err == nil {
		*verified = at
	}
	return err
}

// findAnchor verifies that the source's binary log contains the anchor. The source must be the
// server on which the anchor was recorded.
func (f *Replicator) findAnchor(ctx context.Context, st State, src *source, a anchor) error {
	end, err := src.end(ctx)
	if err != nil {
		return err
	}
	if a.beyond(end) {
		return fmt.Errorf("%w: it ends at %s:%d, before %s:%d", errLogReset, end.file, end.position, a.File, a.Position)
	}
	creds, err := f.account.login(st)
	if err != nil {
		return err
	}
	r := &stream{}
	if err := f.request(ctx, r, creds, dumpStart{file: a.File, position: min(a.Position, 1<<32-1), probe: true}); err != nil {
		return err
	}
	defer r.conn.Close() //nolint:errcheck // the connection was only used for reading
	err = r.readStart()
	switch refusal, refused := errors.AsType[*wire.Error](err); {
	case refused && refusal.Code == wire.CodeCannotSendBinlog && strings.Contains(refusal.Message, "file size"):
		return fmt.Errorf("%w: %s ends before position %d", errLogReset, a.File, a.Position)
	case err != nil:
		return err
	case r.created != a.Created:
		return fmt.Errorf("%w: %s is a new file", errLogReset, a.File)
	}
	return nil
}

// readStart reads the first events of a binary log dump, up to the format description event. It
// returns the source's error if the source cannot send the requested position.
func (r *stream) readStart() error {
	for range 2 { // a rotate event precedes the format description
		h, head, err := r.events.header()
		if err != nil {
			return err
		}
		if _, err = r.event(h, head, false); err != nil || h.Type == binlog.FormatDescription {
			return err
		}
	}
	return nil
}

// anchor returns the point in the source's binary log up to which the stream has read. It returns
// the zero value while the stream is between two files, and if the source is a PhxSQL cluster. Only
// the goroutine that reads the stream may call it.
func (r *stream) anchor() anchor {
	if r.created == 0 || r.events.trusted {
		return anchor{}
	}
	return anchor{Server: r.server, File: r.file, Position: r.pos, Created: r.created}
}
