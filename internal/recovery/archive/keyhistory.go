package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// keyRecord states that the log objects from an instance onward are encrypted for certain public keys,
// unless their names have a Span.Label. The object contains the public keys, and is never deleted.
type keyRecord struct {
	number      int // the position in the sequence of records
	from        paxos.Instance
	fingerprint string
	// before holds Through and At of the earlier log. A restore to a time up to At therefore does not
	// have to decrypt the next object to learn that its commits are later.
	before Progress
}

func (k keyRecord) path() string {
	return fmt.Sprintf("%s/%08d-%020d-%s-%020d-%s", keysFolder, k.number, k.from, k.fingerprint, k.before.Through, stamp(k.before.At))
}

func parseKeyRecord(name string) (keyRecord, bool) {
	f := strings.Split(name, "-")
	if len(f) != 5 {
		return keyRecord{}, false
	}
	number, err1 := strconv.Atoi(f[0])
	from, err2 := parseInstance(f[1])
	through, err3 := parseInstance(f[3])
	at, err4 := time.Parse(stampLayout, f[4])
	return keyRecord{number, from, f[2], Progress{Through: through, At: at}}, errors.Join(err1, err2, err3, err4) == nil
}

// KeyHistory says for which public keys each part of the log is encrypted. Earlier releases record none.
type KeyHistory struct{ records []keyRecord }

// KeyHistory reads the archive's history of keys.
func (a *Archive) KeyHistory(ctx context.Context) (h KeyHistory, err error) {
	for o, err := range a.store.List(ctx, keysFolder, "") {
		if err != nil {
			return h, err
		}
		if k, ok := parseKeyRecord(o.Name); ok {
			h.records = append(h.records, k)
		}
	}
	return h, nil
}

func (h KeyHistory) last() keyRecord {
	if len(h.records) == 0 {
		return keyRecord{}
	}
	return h.records[len(h.records)-1]
}

// Since returns the instance from which the latest keys apply, or 0 if none are recorded.
func (h KeyHistory) Since() paxos.Instance { return h.last().from }

// Uses reports whether the latest keys are the given ones.
func (h KeyHistory) Uses(to Recipients) bool { return h.last().fingerprint == to.fingerprint() }

// keyOf returns the fingerprint of the keys of a log object, or "" if they are not recorded.
func (h KeyHistory) keyOf(s Span) string {
	if fingerprint, _, ok := strings.Cut(s.Label, "-"); ok {
		return fingerprint
	}
	for _, k := range slices.Backward(h.records) {
		if k.from <= s.First {
			return k.fingerprint
		}
	}
	return ""
}

// completeUntil returns a time up to which all commits are at or before an instance, or zero.
func (h KeyHistory) completeUntil(last paxos.Instance) (at time.Time) {
	for _, k := range h.records {
		if k.before.Through <= last {
			at = later(at, k.before.At)
		}
	}
	return at
}

// UseKey appends to the history h that the log from an instance onward is encrypted for the given keys.
// The span end has Last and Newest of the log that is archived so far. UseKey preserves the latest
// point in time which that log restores, so a writer also calls it before it leaves a gap.
func (a *Archive) UseKey(ctx context.Context, h KeyHistory, to Recipients, from paxos.Instance, end Span) error {
	before, err := a.Progress(ctx)
	if err != nil {
		return err
	}
	if end.Newest.After(before.At) {
		before = Progress{Through: end.Last, At: end.Newest}
	}
	k := keyRecord{h.last().number + 1, from, to.fingerprint(), before}
	return a.store.Put(ctx, k.path(), []byte(to.String()+"\n"))
}
