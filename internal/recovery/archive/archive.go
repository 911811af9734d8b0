package archive

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// The folders of a store. Each cluster's objects are under a folder named after the cluster.
//
//	clusters/CLUSTER                             registers the archive of a cluster
//	CLUSTER/log/LAST-FIRST-TIME                  a range of log entries
//	CLUSTER/copies/THROUGH-NEXT-TIME-BYTES-ID    the manifest of a full backup
//	CLUSTER/data/COPY.PART                       one part of a full backup's data
//	CLUSTER/keys/NUMBER-FROM-KEY-THROUGH-TIME    the public keys of the log from an instance onward
//	CLUSTER/current                              how far the log has been archived
//	CLUSTER/trial                                the result of the latest test restore
//	CLUSTER/members                              the names and addresses of the members
const (
	clustersFolder = "clusters"
	logFolder      = "log"
	copiesFolder   = "copies"
	dataFolder     = "data"
	keysFolder     = "keys"
	currentName    = "current"
)

// Archive gives access to the full backups and the archived log of one Timeline (one history of a
// cluster). The Cluster field names the archive's folder in the store: the cluster ID, with a
// suffix such as ".2" for timelines after the first.
type Archive struct {
	store    Store
	Cluster  string
	keyCache *KeyCache // see SetKeyCache

	progress, testRestore, members *record
}

// Of returns the archive of a cluster without accessing the store.
func Of(store Store, cluster string) *Archive {
	store = Sub(store, cluster)
	return &Archive{
		store: store, Cluster: cluster, keyCache: NewKeyCache(),
		progress: newRecord(store, currentName), testRestore: newRecord(store, testRestoreName), members: newRecord(store, membersName),
	}
}

// Clusters returns the names of the archives in a store.
func Clusters(ctx context.Context, store Store) ([]string, error) {
	var names []string
	for o, err := range store.List(ctx, clustersFolder, "") {
		if err != nil {
			return nil, err
		}
		names = append(names, o.Name)
	}
	return names, nil
}

// Register records a cluster's first timeline in a store.
func Register(ctx context.Context, store Store, cluster string) error {
	return Timeline{Cluster: cluster, Number: 1}.Register(ctx, store)
}

// Progress records how far the log has been archived.
type Progress struct {
	// Through and At record that the master's last chosen log position was Through at the time At.
	// An archive that reaches Through therefore contains every commit up to At, even if the cluster
	// was idle then.
	Through paxos.Instance `json:"through"`
	At      time.Time      `json:"at"`
	// End is the last log position written to the archive. If the stored log objects end before
	// End, a reader knows that the newest objects have been lost.
	End paxos.Instance `json:"end,omitempty"`
	// Anchor is the fingerprint of the log's history through the instance End. Earlier releases
	// omit it.
	Anchor Anchor `json:"anchor,omitzero"`
}

// PutCurrent records how far the log has been archived.
func (a *Archive) PutCurrent(ctx context.Context, c Progress) error {
	b, err := json.Marshal(c)
	if err != nil {
		return fmt.Errorf("encode %s: %w", currentName, err)
	}
	return a.progress.put(ctx, append(b, '\n'))
}

func (a *Archive) current(ctx context.Context) (Progress, error) {
	b, err := a.progress.get(ctx)
	if err != nil {
		return Progress{}, err
	}
	var c Progress
	if err := json.Unmarshal(b, &c); err != nil {
		return Progress{}, fmt.Errorf("read %s: %w", currentName, damaged(err))
	}
	if max(c.Through, c.End) >= math.MaxInt64 {
		return Progress{}, fmt.Errorf("read %s: instance out of range: %w", currentName, ErrDamaged)
	}
	return c, nil
}

// Spans lists the log objects that end at or after the given instance, ordered by their last
// instance.
func (a *Archive) Spans(ctx context.Context, from paxos.Instance) ([]Span, error) {
	var spans []Span
	for s, err := range a.eachSpan(ctx, from) {
		if err != nil {
			return nil, err
		}
		spans = append(spans, s)
	}
	return spans, nil
}

// eachSpan is like Spans, but does not keep the list in memory. An error ends the sequence.
func (a *Archive) eachSpan(ctx context.Context, from paxos.Instance) iter.Seq2[Span, error] {
	return func(yield func(Span, error) bool) {
		for o, err := range a.store.List(ctx, logFolder, listStartKey(from)) {
			if s, ok := parseSpan(o); (ok || err != nil) && !yield(s, err) {
				return
			}
		}
	}
}

// PutLog writes consecutive log entries as one object. Unlike PutLogAfter, it stores no fingerprint
// of the preceding entries. A restore therefore cannot verify that the object belongs to the same
// history as those entries.
func (a *Archive) PutLog(ctx context.Context, entries []paxos.Entry, newest time.Time, to Recipients) (Span, error) {
	return a.PutLogAfter(ctx, Anchor{}, entries, newest, to)
}

// PutLogAfter writes consecutive entries as one log object. The given Anchor is stored with them,
// and must be the fingerprint of the log's history up to the instance before the first entry. The
// given time must be an upper bound on all commit times up to the last entry; see Span.Newest.
//
// The keys must be those that UseKey has recorded for the entries. If the object exists, it is left
// unchanged, and the entries are written as by PutLabeledLog.
func (a *Archive) PutLogAfter(ctx context.Context, link Anchor, entries []paxos.Entry, newest time.Time, to Recipients) (Span, error) {
	s := spanOf(entries, newest)
	switch _, err := a.store.Get(ctx, s.path()); {
	case errors.Is(err, ErrNotFound):
		return a.putLog(ctx, s, link, entries, to)
	case err != nil && !IsLost(err):
		return s, err
	}
	return a.PutLabeledLog(ctx, link, entries, newest, to)
}

// PutLabeledLog is like PutLogAfter, for any keys, and for entries that may be archived already. The
// object has a Span.Label.
func (a *Archive) PutLabeledLog(ctx context.Context, link Anchor, entries []paxos.Entry, newest time.Time, to Recipients) (Span, error) {
	s := spanOf(entries, newest)
	s.Label = to.fingerprint() + "-" + rand.Text()[:8]
	return a.putLog(ctx, s, link, entries, to)
}

func (a *Archive) putLog(ctx context.Context, s Span, link Anchor, entries []paxos.Entry, to Recipients) (Span, error) {
	name := s.path()
	b, err := sealLinked(link, encodeLog(a.Cluster, entries), a.cachingRecipients(name, to))
	if err != nil {
		return s, err
	}
	s.Size = int64(len(b))
	if err = a.store.Put(ctx, name, b); err != nil {
		a.keyCache.remove(name) // another writer may create an object of this name
	}
	return s, err
}

// ReadLog returns the entries of a span. Errors are of type *ObjectError.
func (a *Archive) ReadLog(ctx context.Context, s Span, keys Keys) ([]paxos.Entry, error) {
	o, err := a.readLog(ctx, s, keys)
	return o.entries, err
}

func (a *Archive) readLog(ctx context.Context, s Span, keys Keys) (logObject, error) {
	b, err := a.store.Get(ctx, s.path())
	if err == nil {
		keys, err = keys.forObject(s.path())
	}
	if err != nil {
		return logObject{}, s.failed(err)
	}
	o, err := openLog(a.Cluster, s, b, keys)
	if err != nil {
		return logObject{}, s.failed(err)
	}
	return o, nil
}
