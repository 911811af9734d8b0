package keyring

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// guardInterval is how often the guard checks its lease without a signal.
const guardInterval = time.Second

// GuardOptions has the callbacks of Ring.Guard. They run while mysqld waits.
type GuardOptions struct {
	// Approve, if set, is called before the first change of each rotation. An error refuses the rotation.
	Approve func(context.Context) error
	// Refused is called when the guard has made a change fail. mysqld keeps running, and does not use the new key.
	Refused func(cause error)
	// Kill is called if a change can be neither saved nor refused. The guard then ends.
	Kill func(cause error)
}

// Guard returns the file that mysqld must use as its keyring, and makes each change of it durable before mysqld can use it.
// Call it after Prepare and before the server starts. It lasts until the next Prepare or Close.
//
// mysqld writes the new content to a second file, rewrites the keyring, and removes the second file. It syncs nothing
// but the tablespaces that need the new key. Guard holds a read lease (see fcntl(2)), which suspends mysqld when it opens
// the keyring for writing, and saves the content of the second file. To refuse a change, it removes that file: mysqld
// then fails to remove it, and treats the whole write as failed.
func (r *Ring) Guard(o GuardOptions) (path string, err error) {
	wanted := make(chan os.Signal, 1)
	signal.Notify(wanted, syscall.SIGIO)
	r.refusal.Store(nil)
	g := &guard{ring: r, o: o, needed: r.Keys().fingerprints()}
	if err := g.begin(); err != nil {
		signal.Stop(wanted)
		return "", hint.Add(fmt.Errorf("%w: create its working copy: %w", ErrUnusable, err), "the node needs a little space in "+memoryDir)
	}
	path = r.working.path()
	r.workingPath.Store(&path)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := g.run(ctx, wanted); err != nil {
			r.refusal.Store(&err)
			o.Kill(err)
		}
		g.held.release()
		signal.Stop(wanted)
	})
	r.stopGuard = func() {
		cancel()
		running.Wait()
	}
	return path, nil
}

// Refusal returns why the guard has last refused a change of the current server, or nil.
func (r *Ring) Refusal() error {
	if cause := r.refusal.Load(); cause != nil {
		return *cause
	}
	return nil
}

type guard struct {
	ring   *Ring
	o      GuardOptions
	needed fingerprints // the keys that the server had at its start
	held   lease
	leased fs.FileInfo // the working copy when the lease was taken
}

func (g *guard) begin() error {
	text, err := g.ring.Keys().encode()
	if err != nil {
		return err
	}
	if err := g.ring.working.create(text); err != nil {
		return err
	}
	return g.hold(takeLease(g.ring.working.path()))
}

// hold replaces the lease.
func (g *guard) hold(next lease, err error) error {
	if err != nil {
		return err
	}
	if g.leased != nil {
		g.held.release()
	}
	g.held = next
	g.leased, err = next.file.Stat()
	return err
}

func (g *guard) run(ctx context.Context, wanted <-chan os.Signal) (err error) {
	tick := time.NewTicker(guardInterval)
	defer tick.Stop()
	for err == nil {
		select {
		case <-ctx.Done():
			return nil
		case <-wanted:
		case <-tick.C:
		}
		if g.bypassed() {
			err = g.catchUp()
		} else if g.held.broken() {
			err = g.decide(ctx)
		}
	}
	return err
}

// bypassed reports whether the working copy has changed, because the lease has expired or the file was deleted.
func (g *guard) bypassed() bool {
	now, err := os.Stat(g.ring.working.path())
	return err != nil || !os.SameFile(g.leased, now) || !g.leased.ModTime().Equal(now.ModTime())
}

// catchUp saves a change that mysqld may already be using.
func (g *guard) catchUp() error {
	if err := g.ring.working.restoreDir(); err != nil {
		return err
	}
	path := g.ring.working.path()
	err := g.hold(takeLease(path))
	if errors.Is(err, fs.ErrNotExist) {
		return g.renew()
	}
	if err != nil {
		return err
	}
	keys, err := read(path)
	if err != nil {
		return err
	}
	return g.save(keys)
}

// decide saves or refuses the change for which mysqld is waiting, and lets it continue.
func (g *guard) decide(ctx context.Context) error {
	announced := g.ring.working.path() + announcedSuffix
	keys, err := ReadFile(announced)
	if errors.Is(err, fs.ErrNotExist) { // the writer is not mysqld
		return g.resume()
	}
	if err == nil && g.o.Approve != nil && beginsRotation(g.ring.Keys(), keys) {
		err = g.o.Approve(ctx)
	}
	if err == nil {
		err = g.save(keys)
	}
	if err != nil {
		g.ring.refusal.Store(&err)
		if failed := os.Remove(announced); failed != nil {
			return errors.Join(err, failed)
		}
		g.o.Refused(err)
	}
	return g.resume()
}

func (g *guard) save(keys Keys) error {
	if err := g.needed.check("the new keyring", keys); err != nil {
		return err
	}
	return g.ring.store.save(keys)
}

// resume lets the waiting process continue, unless the lease has expired meanwhile.
func (g *guard) resume() error {
	if g.bypassed() {
		return g.catchUp()
	}
	return g.renew()
}

// renew moves the lease to a new file. A waiting process writes to the unlinked one.
func (g *guard) renew() error {
	text, err := g.ring.Keys().encode()
	if err != nil {
		return err
	}
	return g.hold(g.ring.working.replace(text))
}
