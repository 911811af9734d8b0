package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// The folders of a store. Those of a cluster are within one of its name.
//
//	clusters/CLUSTER                         whose archives there are
//	CLUSTER/log/LAST-FIRST-TIME              a part of the log
//	CLUSTER/copies/THROUGH-FIRST-TIME-BYTES-ID   what a copy is
//	CLUSTER/data/COPY.PART                   its data, in parts
//	CLUSTER/current                          through when the log is here
//	CLUSTER/trial                            what came of the newest trial restore
const (
	clustersFolder = "clusters"
	logFolder      = "log"
	copiesFolder   = "copies"
	dataFolder     = "data"
	currentName    = "current"
)

// Archive is what a store has of one cluster.
type Archive struct {
	store   Store
	Cluster string
	memory  *Memory // see Remember
}

// Of returns the archive of a cluster. It asks nobody.
func Of(store Store, cluster string) *Archive {
	return &Archive{Sub(store, cluster), cluster, NewMemory()}
}

// Clusters returns the names of the clusters that a store has archives of.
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

// Register tells a store that there is an archive of the cluster.
func Register(ctx context.Context, store Store, cluster string) error {
	names, err := Clusters(ctx, store)
	if err != nil || slices.Contains(names, cluster) {
		return err
	}
	return store.Put(ctx, clustersFolder+"/"+cluster, fmt.Appendf(nil, "{\"format\":1,\"cluster\":%q}\n", cluster))
}

// Current says that everything that was chosen at a time is in the archive, and where it ends.
type Current struct {
	Through paxos.Instance `json:"through"`
	At      time.Time      `json:"at"`
}

// PutCurrent writes it.
func (a *Archive) PutCurrent(ctx context.Context, c Current) error {
	b, err := json.Marshal(c)
	if err != nil {
		return fmt.Errorf("encode %s: %w", currentName, err)
	}
	return a.store.Put(ctx, currentName, append(b, '\n'))
}

// Current returns the newest one; the zero Current if there is none.
func (a *Archive) Current(ctx context.Context) (Current, error) {
	var c Current
	b, err := a.store.Get(ctx, currentName)
	if errors.Is(err, ErrNotFound) {
		return c, nil
	}
	if err == nil {
		if err = json.Unmarshal(b, &c); err != nil {
			err = fmt.Errorf("read %s: %w: %w", currentName, ErrDamaged, err)
		}
	}
	return c, err
}

// Spans returns what the archive has of the log from an instance on, in the order of their ends.
func (a *Archive) Spans(ctx context.Context, from paxos.Instance) ([]Span, error) {
	var spans []Span
	for o, err := range a.store.List(ctx, logFolder, before(from)) {
		if err != nil {
			return nil, err
		}
		if s, ok := parseSpan(o); ok {
			spans = append(spans, s)
		}
	}
	return spans, nil
}

// PutLog writes entries that follow each other. Newest is described at Span.
func (a *Archive) PutLog(ctx context.Context, entries []paxos.Entry, newest time.Time, to Recipients) (Span, error) {
	s := Span{First: entries[0].Instance, Last: entries[len(entries)-1].Instance, Newest: newest}
	name := logFolder + "/" + s.name()
	b, err := sealBytes(encodeLog(a.Cluster, entries), a.noting(name, to))
	if err != nil {
		return s, err
	}
	s.Size = int64(len(b))
	return s, a.store.Put(ctx, name, b)
}

// ReadLog returns the entries of a span.
func (a *Archive) ReadLog(ctx context.Context, s Span, keys Keys) ([]paxos.Entry, error) {
	name := logFolder + "/" + s.name()
	b, err := a.store.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	var entries []paxos.Entry
	if keys, err = keys.of(name); err == nil {
		entries, err = openLog(a.Cluster, s, b, keys)
	}
	if err != nil {
		return nil, fmt.Errorf("read instances %d to %d of the log: %w", s.First, s.Last, err)
	}
	return entries, nil
}

// DeleteLog removes a span.
func (a *Archive) DeleteLog(ctx context.Context, s Span) error {
	name := logFolder + "/" + s.name()
	a.memory.forget(name)
	return a.store.Delete(ctx, name)
}
