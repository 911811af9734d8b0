// Package passwords shares the proxy's cache of client passwords among the members, and keeps it in
// encrypted files. Clients without TLS can then log in after a failover or a restart.
package passwords

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
)

const (
	passwordsInterval   = time.Minute
	passwordsRetryDelay = 2 * time.Second        // the delay after startup, and after an exchange in which no peer responded
	passwordsMissDelay  = 250 * time.Millisecond // limits the rate of exchanges for a password that no member has
	passwordsTimeout    = 5 * time.Second
)

// Options configures Open.
type Options struct {
	Config *config.Config
	Secret *identity.Secret
	Keys   *keystore.Store
	Peers  *peers.Peers
	// Replayed reports whether the node has read the settings that its log had at startup.
	Replayed func() bool
	// Hashes reads the hashes of the given users, or else of all, from the local server once it has applied the whole log.
	Hashes func(ctx context.Context, users []string) (authcache.Hashes, error)
	// BeforeRemoval is called before records are removed.
	BeforeRemoval func()
	Logger        *slog.Logger
}

// Shared synchronizes the password cache with its files, the accounts and the other members.
type Shared struct {
	o           Options
	cache       *authcache.Cache // nil if caching is disabled
	files       *files           // only Run uses it
	exchanger   *exchanger
	reseal      notify.Wakeup // requests a rewrite of the files
	requiresTLS atomic.Bool
}

// Open loads the cache from its files, or removes the files if caching is disabled.
func Open(o Options) *Shared {
	p := &Shared{o: o, files: newFiles(o.Config.Node.DataDir, o.Secret, o.Keys), reseal: notify.NewWakeup()}
	callHashes.Handle(o.Peers, p.onHashes)
	if !o.Config.Proxy.KeepPasswords {
		p.removeFiles()
		return p
	}
	p.cache = authcache.New()
	if err := p.files.load(p.cache); err != nil {
		o.Logger.Warn("password cache not read", telemetry.KeyError, err, telemetry.KeyHint, "clients without TLS may have to log in with TLS once")
	}
	p.exchanger = &exchanger{cache: p.cache, peers: o.Peers, self: o.Config.Node.ID, process: rand.Text()}
	callChanges.Handle(o.Peers, p.exchanger.onChanges)
	return p
}

// Cache returns the cache, or nil if caching is disabled.
func (p *Shared) Cache() *authcache.Cache { return p.cache }

// Reseal has the files rewritten after the cluster's secret has changed.
func (p *Shared) Reseal() { p.reseal.Send() }

// SetRequireTLS has the files written or removed when that setting changes.
func (p *Shared) SetRequireTLS(required bool) {
	if p.requiresTLS.Swap(required) != required {
		p.reseal.Send()
	}
}

// Run synchronizes the cache until ctx is canceled.
func (p *Shared) Run(ctx context.Context) {
	if p.cache == nil {
		return
	}
	var reviews sync.WaitGroup
	defer reviews.Wait()
	reviews.Go(func() { p.runReviews(ctx) })
	for ctx.Err() == nil {
		changed := p.cache.Changed()
		p.cache.Evict(p.o.BeforeRemoval)
		updated := p.updateFiles()
		answered, more := p.exchanger.exchange(ctx)
		if more {
			continue
		}
		pause := passwordsInterval
		if !answered || !updated {
			pause = passwordsRetryDelay
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-p.cache.Missed():
			_ = retry.Sleep(ctx, passwordsMissDelay) // the loop checks the context
		case <-p.reseal:
			p.files.invalidate()
		case <-time.After(pause):
		}
	}
}

// updateFiles writes or removes the files. It returns false if it does not know yet whether they are needed.
func (p *Shared) updateFiles() bool {
	p.files.note(p.cache)
	known := p.o.Replayed()
	switch {
	case !known:
	case p.requiresTLS.Load():
		p.removeFiles()
	default:
		if err := p.files.store(p.cache); err != nil {
			p.o.Logger.Warn("password cache not stored", telemetry.KeyError, err)
		}
	}
	return known
}

func (p *Shared) removeFiles() {
	if err := p.files.remove(); err != nil {
		p.o.Logger.Warn("password cache not removed", telemetry.KeyError, err)
	}
}
