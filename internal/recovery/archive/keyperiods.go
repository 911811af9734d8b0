package archive

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// UnknownKey stands for keys that the archive does not name, because an earlier release has used them.
const UnknownKey = "unknown"

// unencrypted is the fingerprint of the empty set of keys.
var unencrypted = Recipients{}.fingerprint()

// KeyPeriod is an interval whose points in time can be restored with certain keys.
type KeyPeriod struct {
	Range
	// Keys are values of backup.public_key, or UnknownKey. A restore needs a secret key for each value.
	Keys []string
}

// KeyPeriods returns the keys for all restorable points in time, oldest first. Where periods overlap,
// the keys of either are sufficient.
func (v *Inventory) KeyPeriods(ctx context.Context) ([]KeyPeriod, error) {
	var periods []KeyPeriod
	for _, c := range v.Coverage() {
		if c.To.IsZero() {
			continue
		}
		if v.longTerm[c.ID] {
			c.To = c.Newest
		}
		for _, p := range v.periodsOf(c) {
			periods = addPeriod(periods, p)
		}
	}
	periods = withFewestKeys(periods)
	for _, p := range periods {
		for n, fingerprint := range p.Keys {
			var err error
			if p.Keys[n], err = v.keyName(ctx, fingerprint); err != nil {
				return nil, err
			}
		}
	}
	return periods, nil
}

// addPeriod appends a period, or extends an overlapping one that has the same keys.
func addPeriod(periods []KeyPeriod, p KeyPeriod) []KeyPeriod {
	for n, q := range periods {
		if slices.Equal(p.Keys, q.Keys) && q.contains(p.From) {
			periods[n].To = later(q.To, p.To)
			return periods
		}
	}
	return append(periods, p)
}

// withFewestKeys shortens or removes each period where another one needs only some of its keys.
func withFewestKeys(all []KeyPeriod) (periods []KeyPeriod) {
	for _, p := range all {
		needed := true
		for _, q := range all {
			fewer := len(q.Keys) < len(p.Keys) && !slices.ContainsFunc(q.Keys, func(key string) bool { return !slices.Contains(p.Keys, key) })
			switch {
			case !fewer:
			case q.contains(p.From) && q.contains(p.To):
				needed = false
			case q.contains(p.From):
				p.From = q.To
			case q.contains(p.To):
				p.To = q.From
			}
		}
		if needed {
			periods = append(periods, p)
		}
	}
	slices.SortStableFunc(periods, func(p, q KeyPeriod) int { return p.From.Compare(q.From) })
	return periods
}

func (r Range) contains(at time.Time) bool { return !at.Before(r.From) && !at.After(r.To) }

// periodsOf divides the coverage of a backup wherever the log needs another key. The periods have
// fingerprints in place of keys.
func (v *Inventory) periodsOf(c Coverage) (periods []KeyPeriod) {
	keys, from := []string{v.keyOfBackup(c.FullBackup)}, c.Newest
	for {
		log := v.readableWith(keys, c.Next)
		if log.to.After(c.To) {
			log.to = c.To
		}
		if log.last >= c.Through {
			needed := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return key == unencrypted })
			periods = append(periods, KeyPeriod{Range{from, log.to}, needed})
			from = log.to
		}
		next, ok := v.keyAt(log.last + 1)
		if !ok {
			return periods
		}
		keys = append(keys, next)
	}
}

// readableWith returns the log from an instance onward that the keys with the given fingerprints
// decrypt. Objects without recorded keys count as readable, because the releases that wrote them have
// removed a backup's keyMarker unless the log after it had the same keys.
func (v *Inventory) readableWith(keys []string, next paxos.Instance) contiguousLog {
	spans := slices.Concat(v.runs[""], v.runs[unencrypted])
	for _, key := range keys {
		spans = append(spans, v.runs[key]...)
	}
	return v.contiguousFrom(spans, next)
}

// keyAt returns the fingerprint of keys that decrypt an instance, preferably those of its time.
func (v *Inventory) keyAt(i paxos.Instance) (fingerprint string, found bool) {
	for _, key := range slices.Insert(slices.Sorted(maps.Keys(v.runs)), 0, v.keys.keyOf(Span{First: i})) {
		if slices.ContainsFunc(v.runs[key], func(run Span) bool { return run.First <= i && i <= run.Last }) {
			return key, true
		}
	}
	return "", false
}

func (v *Inventory) keyOfBackup(c FullBackup) string {
	for _, k := range v.keyMarkers {
		if k.backupID == c.ID {
			return k.fingerprint
		}
	}
	return ""
}

// keyName returns the public keys that have a fingerprint, or UnknownKey.
func (v *Inventory) keyName(ctx context.Context, fingerprint string) (string, error) {
	for _, k := range v.keys.records {
		if k.fingerprint != fingerprint {
			continue
		}
		text, err := v.archive.store.Get(ctx, k.path())
		if err != nil && !IsLost(err) {
			return "", err
		}
		if to, err := ParseRecipients(strings.TrimSpace(string(text))); err == nil && to.fingerprint() == fingerprint {
			return to.String(), nil
		}
	}
	return UnknownKey, nil
}

// MayNeedOtherKey reports whether the newest full backup, or the log after it, may be encrypted for
// other public keys than the given ones.
func (v *Inventory) MayNeedOtherKey(to Recipients) bool {
	if len(v.FullBackups) == 0 {
		return false
	}
	newest, own := v.FullBackups[len(v.FullBackups)-1], to.fingerprint()
	_, other := v.keyAt(v.readableWith([]string{own}, newest.Next).last + 1)
	return other || v.keyOfBackup(newest) != own
}
