package archive

import (
	"context"
	"slices"
	"strings"
	"time"
)

// StillRestores reports whether a full backup, which this inventory has found to restore the latest
// point in time, still does so, and whether the backups after a Retention.Horizon still have their manifests.
// It does not list other backups' data or the earlier log. If the result is false, a new Inventory tells what has changed.
func (v *Inventory) StillRestores(ctx context.Context, c FullBackup, horizon time.Time) (bool, error) {
	now, err := v.archive.listFrom(ctx, c)
	if IsLost(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	name := c.name()
	marked := slices.ContainsFunc(now.marks, func(path string) bool { return !slices.Contains(v.marks, path) })
	lost := slices.ContainsFunc(v.FullBackups, func(other FullBackup) bool { return !other.MayExpire(horizon) && !now.hasManifest(other) })
	complete := now.hasManifest(c) && now.damaged[c.path()] == nil && now.parts[name].bytes == v.parts[name].bytes
	return complete && !marked && !lost && len(now.Gaps(c.Next)) == 0, nil
}

// MayExpire reports whether either time of a backup has passed a Retention.Horizon.
func (c FullBackup) MayExpire(horizon time.Time) bool {
	return !c.Newest.After(horizon) || !c.Completed.After(horizon)
}

func (v *Inventory) hasManifest(backup FullBackup) bool {
	return slices.ContainsFunc(v.FullBackups, func(c FullBackup) bool { return c.ID == backup.ID })
}

// listFrom returns a partial inventory, with all manifests, one backup's data, the log after it, and their damage markers.
func (a *Archive) listFrom(ctx context.Context, c FullBackup) (v *Inventory, err error) {
	v = a.emptyInventory()
	if v.Progress, err = a.current(ctx); err != nil {
		return nil, err
	}
	if err := v.listFolder(ctx, copiesFolder, v.addCopy); err != nil {
		return nil, err
	}
	addMark := func(o Object) { v.marks = append(v.marks, logFolder+"/"+strings.TrimPrefix(o.Name, damagedPrefix)) }
	name, first := c.name(), listStartKey(c.Next)
	for _, part := range []struct {
		folder, after, prefix string
		add                   func(Object)
	}{
		{dataFolder, name + ".", name + ".", v.addPart},
		{logFolder, damagedPrefix + first, damagedPrefix, addMark},
		{logFolder, first, "", v.addLog},
	} {
		for o, err := range a.store.List(ctx, part.folder, part.after) {
			if err != nil {
				return nil, err
			}
			if !strings.HasPrefix(o.Name, part.prefix) {
				break
			}
			part.add(o)
		}
	}
	return v, nil
}
