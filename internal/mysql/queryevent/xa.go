package queryevent

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// A two-phase XA transaction appears in the binary log as two transactions, each with a GTID:
//
//	XA START X'..',X'..',N | rows | XA END .. | XA_PREPARE event          the prepared rows
//	XA COMMIT X'..',X'..',N   or   XA ROLLBACK X'..',X'..',N              the decision
//
// XA COMMIT .. ONE PHASE is logged as a single transaction, with the same events as the prepared
// rows above. Only the one-phase flag in the XA_PREPARE event differs. In both cases, these events
// may be inside a compressed payload.

// XAKind classifies a transaction by its role in XA.
type XAKind uint8

// The kinds of transaction.
const (
	XANone     XAKind = iota
	XAPrepared        // prepared rows, awaiting commit or rollback
	XAOnePhase        // rows committed in one phase
	XADecided         // the commit or rollback of prepared rows
	numXAKinds = iota
)

// maxXAQuery limits the size of the statements that are examined. An XA identifier has at most 128
// bytes, or twice that in hexadecimal.
const maxXAQuery = 4096

// XAReader classifies transactions by XAKind. Reusing it saves decompression memory. The zero value
// is ready to use. It is not safe for concurrent use.
type XAReader struct {
	payloads binlog.Decompressor

	id   string // the transaction's identifier, as in SQL: X'..',X'..',N
	kind XAKind
	rows bool
}

// Close releases the resources used for decompression.
func (x *XAReader) Close() { x.payloads.Close() }

// Read reads a transaction's events from r, and returns the transaction's XA identifier and kind.
// For a non-XA transaction, it stops at the first event after the GTID event.
func (x *XAReader) Read(r io.Reader) (id string, kind XAKind, err error) {
	x.id = ""
	x.kind = XANone
	x.rows = false
	if err := x.events(binlog.NewReader(r)); err != nil {
		return "", XANone, fmt.Errorf("read XA transaction: %w", err)
	}
	if x.kind == XANone {
		return "", XANone, nil // incomplete, or not an XA transaction
	}
	return x.id, x.kind, nil
}

// HasRows reports whether the XA transaction that the latest call of Read examined changes any
// rows.
func (x *XAReader) HasRows() bool { return x.rows }

// events reads events until the input ends, or until the transaction is known not to be an XA
// transaction.
func (x *XAReader) events(r *binlog.Reader) error {
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if more, err := x.event(r, h); err != nil || !more {
			return err
		}
	}
}

// event examines the current event, and reports whether more events must be read to classify the
// transaction.
func (x *XAReader) event(r *binlog.Reader, h binlog.Header) (more bool, err error) {
	switch {
	case h.Type.IsGTID():
	case h.Type == binlog.TransactionPayload:
		inner, err := r.Payload(&x.payloads)
		if err != nil {
			return false, err
		}
		return false, x.events(inner)
	case h.Type == binlog.Query && h.Size <= binlog.HeaderSize+maxXAQuery:
		body, err := r.Body(maxXAQuery)
		return err == nil && x.query(string(queryBytes(body))), err
	case h.Type == binlog.XAPrepare && x.id == "":
		return false, errors.New("XA_PREPARE event without XA START")
	case h.Type == binlog.XAPrepare:
		onePhase, err := r.Body(1)
		if err != nil || len(onePhase) == 0 {
			return false, cmp.Or(err, binlog.ErrTruncated)
		}
		x.kind = XAPrepared
		if onePhase[0] != 0 {
			x.kind = XAOnePhase
		}
		return false, nil
	case x.id == "":
		return false, nil
	case h.Type == binlog.TableMap:
		x.rows = true
	}
	return true, nil
}

func (x *XAReader) query(sql string) (more bool) {
	for prefix, kind := range map[string]XAKind{"XA START ": XANone, "XA COMMIT ": XADecided, "XA ROLLBACK ": XADecided} {
		if id, ok := strings.CutPrefix(sql, prefix); ok && x.id == "" {
			x.id, x.kind = id, kind
			return kind == XANone
		}
	}
	return x.id != ""
}

// MayBeXA reports whether a transaction may be an XA transaction, given its first bytes. If these
// bytes are not enough to decide, it returns true. It is cheap and does not allocate.
func MayBeXA(events []byte) bool {
	for range 2 { // the GTID event and the event after it
		h, body, complete, err := binlog.Peek(events)
		switch {
		case err != nil:
			return errors.Is(err, binlog.ErrTruncated)
		case h.Type.IsGTID():
			events = binlog.AfterGTID(events)
		case h.Type == binlog.Query:
			return h.Size <= binlog.HeaderSize+maxXAQuery && (!complete || bytes.HasPrefix(queryBytes(body), []byte("XA ")))
		default:
			return h.Type == binlog.TransactionPayload
		}
	}
	return false
}
