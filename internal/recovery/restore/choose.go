package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/cluster/rebuild"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// chooseCluster returns the archive to restore from; name may be empty if there is only one.
func chooseCluster(ctx context.Context, store archive.Store, name string) (*archive.Archive, error) {
	names, err := archive.Clusters(ctx, store)
	switch {
	case err != nil:
		return nil, err
	case len(names) == 0:
		return nil, hint.Add(errors.New("the target has no backups"), "it is named as in the cluster's setting backup.target")
	case name == "" && len(names) == 1:
		name = names[0]
	case name == "":
		return nil, hint.Add(errors.New("the target has backups of several clusters: "+strings.Join(names, ", ")), "name one with --cluster; 'phxsql backup list --from TARGET' shows what each has")
	case !slices.Contains(names, name):
		return nil, hint.Add(errors.New("the target has no backups of cluster "+name), "it has those of "+strings.Join(names, ", "))
	}
	return archive.Of(store, name), nil
}

// beginning is the copy that a restore begins with.
type beginning struct {
	archive.Copy
	manifest archive.Manifest
	base     journal.Base
	executed *gtid.Set // no less than the data hold
}

func (r *restorer) read(ctx context.Context, c archive.Copy) (beginning, error) {
	b := beginning{Copy: c}
	var err error
	if b.manifest, err = r.archive.Manifest(ctx, c, r.o.Keys); err != nil {
		return b, err
	}
	if b.base, err = rebuild.DecodeBase(b.manifest.Base); err != nil {
		return b, err
	}
	b.executed, err = gtid.ParseSet(b.manifest.Executed)
	return b, err
}

// choose returns the newest copy that holds nothing from behind the moment, and that the log in
// the archive goes on from.
func (r *restorer) choose(ctx context.Context) (beginning, error) {
	copies, err := r.archive.Copies(ctx)
	if err != nil {
		return beginning{}, err
	}
	for _, c := range slices.Backward(copies) {
		if !r.o.Moment.At.IsZero() && c.Newest.After(r.o.Moment.At) {
			continue
		}
		spans, err := r.archive.Spans(ctx, c.Next)
		if err != nil {
			return beginning{}, err
		}
		if _, _, ok := c.Reach(spans); !ok {
			continue // the log that it needs never came
		}
		b, err := r.read(ctx, c)
		if err != nil {
			return b, err
		}
		if r.o.Moment.Before == (gtid.GTID{}) || !b.executed.Contains(r.o.Moment.Before) {
			return b, nil
		}
	}
	return beginning{}, hint.Add(fmt.Errorf("the archive has no copy of the data from before this moment (%v)", r.o.Moment), "'phxsql backup list' shows which moments can be restored")
}
