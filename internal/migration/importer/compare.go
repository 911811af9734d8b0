package importer

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/cluster/consistency"
)

// same compares the rows of a piece on both sides. The servers sum them up. Where the versions may
// write one number in two ways, what differs is looked at here.
func (t task) same(ctx context.Context, from, conn *sql.Conn) (same bool, rows int64, err error) {
	var there consistency.Sum
	var lost error
	var reading sync.WaitGroup
	reading.Go(func() { there, lost = consistency.SumUp(ctx, from, t.piece) })
	here, err := consistency.SumUp(ctx, conn, t.piece)
	reading.Wait()
	if lost == nil && (there.Missing || there.Unknown != "") {
		lost = fmt.Errorf("it was changed on the old server: %s", there.Unknown)
	}
	if lost != nil {
		return false, 0, &lostError{lost}
	}
	if err == nil && (here.Missing || here.Unknown != "") {
		err = &mysql.MySQLError{Message: "the rows in the cluster cannot be compared: " + here.Unknown}
	}
	same = there.Rows == here.Rows && there.Xor == here.Xor && there.Add == here.Add
	if err != nil || same || there.Rows != here.Rows || !slices.ContainsFunc(t.columns, column.inexact) {
		return same, int64(there.Rows), err
	}
	old, err := t.digest(ctx, from)
	if err != nil {
		return false, 0, &lostError{err}
	}
	now, err := t.digest(ctx, conn)
	return old == now, int64(there.Rows), err
}

// inexact reports whether servers write the column's values in different ways.
func (c column) inexact() bool { return c.kind == "float" || c.kind == "double" || c.kind == "json" }

// digest is a checksum of all rows, whatever their order.
func (t task) digest(ctx context.Context, conn *sql.Conn) ([2]uint64, error) {
	var sum [2]uint64
	var text []byte
	err := t.eachRow(ctx, conn, func(row []driver.Value) error {
		text = t.appendSame(text[:0], row)
		h := fnv.New64a()
		_, _ = h.Write(text)
		sum[0] ^= h.Sum64()
		sum[1] += h.Sum64()
		return nil
	})
	return sum, err
}

// appendSame appends a row in a form that does not depend on the server's version.
func (t task) appendSame(text []byte, row []driver.Value) []byte {
	for i, c := range t.columns {
		if b, ok := row[i].([]byte); ok && c.kind == "json" {
			row[i] = canonical(b)
		}
	}
	return appendRow(text, row)
}

// canonical writes a JSON document with each number in one way.
func canonical(text []byte) []byte {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if d.Decode(&v) != nil {
		return text
	}
	out, err := json.Marshal(numbers(v))
	if err != nil {
		return text
	}
	return out
}

func numbers(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for k := range v {
			v[k] = numbers(v[k])
		}
	case []any:
		for i := range v {
			v[i] = numbers(v[i])
		}
	case json.Number:
		if f, err := strconv.ParseFloat(v.String(), 64); err == nil && strings.ContainsAny(v.String(), ".eE") {
			return json.Number(strconv.FormatFloat(f, 'g', -1, 64))
		}
	}
	return v
}
