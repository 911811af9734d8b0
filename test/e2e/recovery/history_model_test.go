package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/s3test"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The kinds of backup targets.
const (
	plainBucket = iota
	lockedBucket
	directory
	targetKinds
)

// objectLock is short enough for some locks to expire during a history.
const objectLock = 15 * time.Second

const operatorCredentials = "[default]\naws_access_key_id = operator\naws_secret_access_key = secret\n"

type backupKey struct{ public, file string }

// backupTarget is a target, and what the operator has seen in it.
type backupTarget struct {
	kind     int
	location string
	archive  *archive.Archive
	objects  archive.Store
	written  map[string]time.Time // by path
	listed   map[int]restorePoint // by the number of orders
	horizon  time.Time            // earlier points may have expired
}

// restorePoint is a point in time that a target has listed.
type restorePoint struct {
	shopState
	target *backupTarget
	keys   []backupKey // those that the operator had when it was first listed
}

func (h *history) newKey() string {
	public, file, err := archive.NewKey()
	fixture.NoError(h.T, err)
	h.keys = append(h.keys, backupKey{public, string(file)})
	return public
}

func (h *history) newTarget(kind int) *backupTarget {
	t := &backupTarget{kind: kind, written: map[string]time.Time{}, listed: map[int]restorePoint{}}
	denies := func(accessKey string) bool { return accessKey == fmt.Sprint(h.cutOff.Load()) }
	switch kind {
	case plainBucket:
		t.location = s3test.StartMock(h, 0, denies).Target
	case lockedBucket:
		t.location = s3test.StartMock(h, objectLock, denies).Target
	case directory:
		t.location = filepath.Join(h.dir, fmt.Sprint("target", len(h.targets)))
		fixture.NoError(h.T, os.Mkdir(t.location, 0o750))
	}
	h.Logf("target: %s, locked: %v", t.location, kind == lockedBucket)
	store, err := archive.Open(t.location, archive.Options{CredentialsFile: privateFile(h.T, operatorCredentials)})
	fixture.NoError(h.T, err)
	st, err := h.Status(h.ctx)
	fixture.NoError(h.T, err)
	t.archive, t.objects = archive.Of(store, st.Cluster), archive.Sub(store, st.Cluster)
	h.targets = append(h.targets, t)
	return t
}

func within(at, from, to time.Time) bool { return !at.Before(from) && !at.After(to) }

// observe adds the points that the current target lists to the model. No object may have been rewritten.
func (h *history) observe() *archive.Inventory {
	t := h.target
	v, err := t.archive.Inventory(h.ctx)
	fixture.NoError(h.T, err)
	for _, r := range v.Ranges() {
		for _, s := range h.app.recorded() {
			if _, known := t.listed[s.orders]; !known && within(s.at, r.From, r.To) {
				t.listed[s.orders] = restorePoint{s, t, h.keys}
			}
		}
	}
	for _, folder := range []string{"log", "copies", "data"} {
		for o, err := range t.objects.List(h.ctx, folder, "0") { // markers sort earlier
			fixture.NoError(h.T, err)
			path := folder + "/" + o.Name
			if before, known := t.written[path]; known && !before.Equal(o.Time) {
				h.Errorf("%s was rewritten", path)
			}
			t.written[path] = o.Time
		}
	}
	return v
}

// awaitArchive waits until the current target meets a condition.
func (h *history) awaitArchive(what string, met func(*archive.Inventory) bool) {
	h.Helper()
	ticks := time.Tick(200 * time.Millisecond)
	h.await(what, func() error {
		if v := h.observe(); !met(v) {
			<-ticks
			return fmt.Errorf("the target has %d full backups and the ranges %v", len(v.FullBackups), v.Ranges())
		}
		return nil
	})
}

// awaitBackups waits until a transaction that the application has yet to commit is restorable.
func (h *history) awaitBackups() {
	h.Helper()
	earlier := len(h.app.recorded())
	h.awaitArchive("backups have stopped", func(*archive.Inventory) bool {
		return slices.ContainsFunc(h.app.recorded()[earlier:], func(s shopState) bool { return h.target.listed[s.orders].target != nil })
	})
}

func (h *history) awaitBackupWithCurrentKey() {
	to, err := archive.ParseRecipients(h.keys[len(h.keys)-1].public)
	fixture.NoError(h.T, err)
	h.awaitArchive("no full backup has the current key", func(v *archive.Inventory) bool { return len(v.FullBackups) > 0 && !v.MayNeedOtherKey(to) })
}

// retained returns the points of a target that retention must keep, oldest first.
func (h *history) retained(t *backupTarget) (points []restorePoint) {
	for _, s := range h.app.recorded() {
		if p, ok := t.listed[s.orders]; ok && !p.at.Before(t.horizon) {
			points = append(points, p)
		}
	}
	return points
}

// checkListings verifies that 'phxsql backup list' still has every retained point, and names no later key
// for it. It returns the points, each with only the named keys.
func (h *history) checkListings() (points []restorePoint) {
	for _, t := range h.targets {
		var list api.BackupList
		out := h.command("backup", "list", "--from", t.location, "--credentials-file", privateFile(h.T, operatorCredentials), "-o", "json")
		fixture.NoError(h.T, json.Unmarshal([]byte(out), &list))
		var failure error
		for _, p := range h.retained(t) {
			if keys, err := p.namedKeys(list); err != nil {
				failure = fmt.Errorf("order %d at %v: %w", p.orders, p.at, err)
			} else {
				p.keys = keys
			}
			points = append(points, p)
		}
		if failure != nil {
			h.Errorf("%v\n%s", failure, out)
		}
	}
	h.Log("listed points:", len(points))
	return points
}

func (p restorePoint) namedKeys(list api.BackupList) ([]backupKey, error) {
	if len(list.Clusters) != 1 || len(list.Clusters[0].Defects) > 0 {
		return nil, errors.New("the target does not have one intact timeline")
	}
	c := list.Clusters[0]
	if !slices.ContainsFunc(c.Ranges, func(r api.BackupRange) bool { return within(p.at, r.From, r.To) }) {
		return nil, errors.New("it is no longer listed")
	}
	for _, period := range c.KeyPeriods {
		var named []backupKey
		for _, public := range period.Keys {
			if n := slices.IndexFunc(p.keys, func(k backupKey) bool { return k.public == public }); n >= 0 {
				named = append(named, p.keys[n])
			}
		}
		if within(p.at, period.From, period.To) && len(named) == len(period.Keys) {
			return named, nil
		}
	}
	return nil, errors.New("the list does not name the keys of its time")
}

// restoreSamples restores the last point of a key or target into the cluster. Every other history also
// restores any point as a new cluster, which takes longer.
func (h *history) restoreSamples(points []restorePoint) {
	var boundaries []restorePoint
	for n, p := range points[:len(points)-1] {
		if next := points[n+1]; next.target != p.target || !slices.Equal(next.keys, p.keys) {
			boundaries = append(boundaries, p)
		}
	}
	if len(boundaries) == 0 {
		boundaries = []restorePoint{points[0], points[len(points)-1]}
	}
	sample, boundary := pick(h, points), pick(h, boundaries)
	var restores sync.WaitGroup
	restores.Go(func() { h.T.Run("database", func(t *testing.T) { h.restoreCopy(t, boundary) }) })
	if h.seed%2 == 0 {
		h.T.Run("cluster", func(t *testing.T) { h.restoreCluster(t, sample) })
	}
	restores.Wait()
}

// command returns the arguments that restore the point.
func (p restorePoint) command(t *testing.T, more ...string) []string {
	args := []string{
		"restore", "--from", p.target.location, "--credentials-file", privateFile(t, operatorCredentials),
		"--at", p.at.UTC().Format("2006-01-02 15:04:05.000000 UTC"),
	}
	var keys string
	for _, key := range p.keys {
		keys += key.file
	}
	if keys != "" {
		args = append(args, "--key-file", privateFile(t, keys))
	}
	t.Logf("restore: order %d with %d keys", p.orders, len(p.keys))
	return append(args, more...)
}

func (h *history) restoreCopy(t *testing.T, p restorePoint) {
	name := fmt.Sprint("copy", len(h.copies))
	fixture.MustRun(t, h.ctx, h.Cluster, p.command(t, "--dir", fixture.TempDir(t), "--database", "shop", "--into", name,
		"--host", h.Nodes[0].RW, "--user", h.User, "--password-file", privateFile(t, h.Password))...)
	h.copies[name] = p.shopState
	p.check(t, h.db, name)
}

func (h *history) restoreCluster(t *testing.T, p restorePoint) {
	c, err := drill.New(drill.Options{Dir: fixture.TempDir(t), Program: fixture.Program, Nodes: 1, BufferPool: drill.SmallBufferPool, SkipTimeZones: true})
	fixture.NoError(t, err)
	defer c.Close()
	fixture.MustRun(t, h.ctx, c, p.command(t, "--config", c.Nodes[0].Config())...)
	fixture.NoError(t, c.Nodes[0].Start())
	p.check(t, fixture.OpenAs(t, fixture.Master(t, c, h.ctx).RW, h.User, h.Password), "shop")
}
