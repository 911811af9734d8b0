package rehearsal

import (
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// sideQuery is a statement, and what to keep of its result.
type sideQuery struct {
	text     string
	prepared bool
	params   []wire.Parameter
	// keepFields keeps the first rows as they are. fold also computes resultRow.folded.
	keepFields, fold bool
}

// keptRows is the number of rows of which a response keeps more than the hash.
const keptRows = 1000

// discardFactor says how far a result is read beyond its limits, to see whether the statement fails.
const discardFactor = 10

// response is what a server has returned for a statement.
type response struct {
	// otherOptimizer is set for a plan that is not from the optimizer that executes the query.
	otherOptimizer bool

	failure     *wire.Error
	interrupted string // the reason for which the statement was interrupted
	longText    bool   // a value is longer than sortedLength
	tooLarge    bool   // rows lacks the end of the result
	status      uint16
	warnings    []serverWarning
	elapsed     time.Duration
	columns     []client.Column
	rows        []resultRow
	fields      [][]string // with NULL as an empty string
}

type serverWarning struct{ code, message string }

type resultRow struct {
	hash, folded uint64
	shown        string
}

func (r *response) ok() bool { return r.failure == nil && r.interrupted == "" }

// code returns the server's error, or 0 if the statement has succeeded or was interrupted.
func (r *response) code() uint16 {
	if r.failure == nil || r.interrupted != "" {
		return 0
	}
	return r.failure.Code
}

// exceedsLimit reports whether the statement was ended for its time or its size, without an error up to then.
func (r *response) exceedsLimit() bool {
	return !r.ok() && (r.obstacle() == whyTooSlow || r.obstacle() == whyTooLarge)
}

// keepFailure records the error with which the server has refused a statement. It returns any other error.
func (r *response) keepFailure(err error) error {
	if refused, ok := errors.AsType[*wire.Error](err); ok && refused.Code != wire.CodeShutdown {
		r.failure = refused
		return nil
	}
	return err
}

// read sends a query and reads its result and warnings. It calls stop if the result exceeds a limit.
func (r *response) read(s *sideSession, q sideQuery, stop func(reason string)) error {
	if !q.prepared {
		return r.run(s, q, stop, func() error { return s.Conn.SendText(wire.ComQuery, q.text) })
	}
	id, err := r.prepare(s, q.text)
	if err != nil || r.failure != nil {
		return err
	}
	if err := r.run(s, q, stop, func() error { return s.Conn.SendExecute(id, q.params) }); err != nil {
		return err
	}
	return s.Conn.CloseStatement(id)
}

func (r *response) run(s *sideSession, q sideQuery, stop func(reason string), send func() error) error {
	start := time.Now()
	if err := send(); err != nil {
		return err
	}
	size, rows := 0, 0
	exceeds := func(factor int) bool {
		return size > factor*s.limits.Bytes || rows > factor*max(s.limits.Rows, keptRows)
	}
	result, err := s.Conn.ReadResult(func(p []byte, columns []client.Column) error {
		size += len(p)
		rows++
		if exceeds(discardFactor) {
			stop(whyTooLarge)
		}
		if r.tooLarge = exceeds(1); r.tooLarge {
			return nil
		}
		return r.addRow(p, columns, q)
	})
	r.elapsed = time.Since(start)
	r.columns, r.status = result.Columns, result.Status
	if err == nil && result.Warnings > 0 && !q.keepFields {
		return r.readWarnings(s)
	}
	return r.keepFailure(err)
}

var rowSeed = maphash.MakeSeed()

// addRow hashes the values as text. Their binary encodings cannot be compared, because versions differ in
// the types of expressions.
func (r *response) addRow(p []byte, columns []client.Column, q sideQuery) error {
	values, ok := client.ParseRow(p, columns, q.prepared)
	if !ok {
		return fmt.Errorf("parse a row: %w", client.ErrProtocol)
	}
	row := resultRow{hash: hashValues(values)}
	r.longText = r.longText || slices.ContainsFunc(values, func(v []byte) bool { return len(v) > sortedLength })
	if q.fold {
		row.folded = hashValues(foldValues(values, columns))
	}
	switch {
	case len(r.rows) >= keptRows:
	case q.keepFields:
		fields := make([]string, len(values))
		for i, v := range values {
			fields[i] = string(v)
		}
		r.fields = append(r.fields, fields)
	default:
		row.shown = showValues(values)
	}
	r.rows = append(r.rows, row)
	return nil
}

func hashValues(values [][]byte) uint64 {
	var h maphash.Hash
	h.SetSeed(rowSeed)
	for _, v := range values {
		if v == nil {
			maphash.WriteComparable(&h, -1)
			continue
		}
		maphash.WriteComparable(&h, len(v))
		_, _ = h.Write(v)
	}
	return h.Sum64()
}

func (r *response) readWarnings(s *sideSession) error {
	var list response
	if err := list.read(s, sideQuery{text: "SHOW WARNINGS LIMIT 64", keepFields: true}, func(string) {}); err != nil {
		return err
	}
	r.failure = list.failure
	for _, f := range list.fields {
		if len(f) == 3 {
			r.warnings = append(r.warnings, serverWarning{f[1], f[2]})
		}
	}
	return nil
}

// prepare prepares a statement, and reads its warnings.
func (r *response) prepare(s *sideSession, text string) (uint32, error) {
	id, warnings, err := s.Conn.Prepare(text)
	if err == nil && warnings > 0 {
		return id, r.readWarnings(s)
	}
	return id, r.keepFailure(err)
}
