package clientlog

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/keystore"
)

// filter selects the lines of a request. It decodes a line only if its time and GTIDs match.
type filter struct {
	api.ClientLogQuery
	gtids *gtid.Set
	keys  *keystore.Store
}

func newFilter(req request, keys *keystore.Store) (*filter, error) {
	set, err := gtid.ParseSet(req.GTIDs)
	return &filter{ClientLogQuery: req.Query, gtids: set, keys: keys}, err
}

// read returns the line's record, or nil if it does not match. It reports false for a damaged line.
func (f *filter) read(line []byte) (r *api.ClientRecord, ok bool) {
	line, err := f.keys.Unseal(line)
	if err != nil {
		return nil, false
	}
	at, ok := timeOf(line)
	if !ok || at.Before(f.From) || at.After(f.To) {
		return nil, ok
	}
	if !f.gtids.Empty() && !f.hasGTID(stringOf(line, `"gtid":"`)) && string(stringOf(line, `"event":"`)) != api.RecordLeftOut {
		return nil, true
	}
	r = new(api.ClientRecord)
	if json.Unmarshal(line, r) != nil {
		return nil, false
	}
	if r.Event != api.RecordLeftOut && !matches(&f.ClientLogQuery, r) {
		return nil, true
	}
	return r, true
}

// matches applies the conditions other than the time range and the digest.
func matches(q *api.ClientLogQuery, r *api.ClientRecord) bool {
	if (q.User != "" && r.User != q.User) || (q.Schema != "" && r.Schema != q.Schema) || r.Seconds < q.MinTime.Seconds() {
		return false
	}
	has := func(text string) bool { return strings.Contains(strings.ToLower(text), strings.ToLower(q.Search)) }
	return q.Search == "" || has(r.Normalized) || has(string(r.Statement))
}

func (f *filter) hasGTID(text []byte) bool {
	if len(text) == 0 {
		return false
	}
	if one, err := gtid.Parse(string(text)); err == nil {
		return f.gtids.Contains(one)
	}
	set, err := gtid.ParseSet(string(text))
	return err != nil || !set.Intersect(f.gtids).Empty()
}

func timeOf(line []byte) (at time.Time, ok bool) {
	err := at.UnmarshalText(stringOf(line, `{"time":"`))
	return at, err == nil
}

// stringOf returns the value after a key, for a value without quotes. Other values cannot contain the key,
// because their quotes are escaped.
func stringOf(line []byte, key string) []byte {
	_, rest, _ := bytes.Cut(line, []byte(key))
	value, _, _ := bytes.Cut(rest, []byte{'"'})
	return value
}
