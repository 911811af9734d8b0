package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Timeline is one version of a cluster's log history. Each timeline has its own archive. A cluster
// begins a new timeline when its log no longer matches the archived log, for example because the
// cluster's disks were reverted to a snapshot.
type Timeline struct {
	Cluster string
	Number  int // the timeline's number, starting at 1
	// Began and Reason record when and why this timeline diverged from the earlier timelines. Both
	// are zero for the first timeline.
	Began  time.Time
	Reason string
}

// timelineRecord is the content of the object clusters/NAME, which registers a timeline in a store.
type timelineRecord struct {
	Format  int       `json:"format"`
	Cluster string    `json:"cluster"`
	Began   time.Time `json:"began,omitzero"`
	Reason  string    `json:"reason,omitempty"`
}

// Name is the name of the timeline's archive; see Of.
func (t Timeline) Name() string {
	if t.Number == 1 {
		return t.Cluster
	}
	return t.ID()
}

// ID returns the identifier by which a restore selects the timeline, in the form CLUSTER.NUMBER.
func (t Timeline) ID() string { return t.Cluster + "." + strconv.Itoa(t.Number) }

// ParseTimeline extracts the cluster ID and the timeline number from an archive's name or a
// timeline's ID.
func ParseTimeline(name string) Timeline {
	cluster, suffix, _ := strings.Cut(name, ".")
	if n, err := strconv.Atoi(suffix); err == nil && n > 0 && strconv.Itoa(n) == suffix {
		return Timeline{Cluster: cluster, Number: n}
	}
	return Timeline{Cluster: name, Number: 1}
}

// Timelines returns the timelines in a store, ordered by cluster and number. If cluster is not
// empty, it returns only that cluster's timelines.
func Timelines(ctx context.Context, store Store, cluster string) ([]Timeline, error) {
	names, err := Clusters(ctx, store)
	if err != nil {
		return nil, err
	}
	var all []Timeline
	for _, name := range names {
		t := ParseTimeline(name)
		if cluster != "" && t.Cluster != cluster {
			continue
		}
		if t.Number > 1 {
			b, err := store.Get(ctx, clustersFolder+"/"+name)
			if err != nil && !IsLost(err) {
				return nil, err
			}
			var r timelineRecord
			_ = json.Unmarshal(b, &r) // ignore the error: the timeline's start time then stays unknown, and ChooseTimeline leaves the choice to the operator
			t.Began, t.Reason = r.Began, r.Reason
		}
		all = append(all, t)
	}
	slices.SortFunc(all, func(a, b Timeline) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Number, b.Number))
	})
	return all, nil
}

// Register records the timeline in a store, unless it is there already.
func (t Timeline) Register(ctx context.Context, store Store) error {
	names, err := Clusters(ctx, store)
	if err != nil || slices.Contains(names, t.Name()) {
		return err
	}
	b, err := json.Marshal(timelineRecord{1, t.Name(), t.Began, t.Reason})
	if err != nil {
		return fmt.Errorf("encode timeline: %w", err)
	}
	return store.Put(ctx, clustersFolder+"/"+t.Name(), append(b, '\n'))
}

// ErrAmbiguous means that two timelines were being written during the same period, so the timeline
// to restore cannot be chosen automatically.
var ErrAmbiguous = errors.New("the history is ambiguous")

// ChooseTimeline selects, from the given timelines, the timeline that was current at a point in
// time. It returns ErrAmbiguous if an earlier timeline was still being written after the selected
// timeline began.
func ChooseTimeline(ctx context.Context, store Store, all []Timeline, m RecoveryTarget) (Timeline, error) {
	n := len(all) - 1
	for n > 0 && !m.At.IsZero() && m.At.Before(all[n].Began) {
		n--
	}
	for _, earlier := range all[:n] {
		current, err := Of(store, earlier.Name()).current(ctx)
		if err != nil && !IsLost(err) {
			return Timeline{}, err
		}
		if current.At.After(all[n].Began) {
			return Timeline{}, hint.Add(fmt.Errorf("%w: timeline %s was still written after timeline %s began", ErrAmbiguous, earlier.ID(), all[n].ID()),
				"select one with --cluster; 'phxsql backup list --from TARGET' shows both")
		}
	}
	return all[n], nil
}
