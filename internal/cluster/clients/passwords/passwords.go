// Package passwords shares the proxy's cache of client passwords among the members. Clients without TLS
// can then log in after a failover or a rolling restart. The cache is only in memory, because its
// digests are unsalted.
package passwords

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
)

const (
	passwordsInterval   = time.Minute
	passwordsFirstRetry = 100 * time.Millisecond // a node that has just started has the cache only from its peers
	passwordsRetryDelay = 2 * time.Second        // the longest delay after a failure
	passwordsMissDelay  = 250 * time.Millisecond // limits the rate of exchanges for a password that no member has
	passwordsTimeout    = 5 * time.Second
)

// Options configures Open.
type Options struct {
	Config *config.Config
	Peers  *peers.Peers
	// Hashes reads the hashes of the given users, or else of all, from the local server once it has applied the whole log.
	Hashes func(ctx context.Context, users []string) (authcache.Hashes, error)
	// BeforeRemoval is called before records are removed.
	BeforeRemoval func()
	Logger        *slog.Logger
}

// Shared synchronizes the password cache with the accounts and the other members.
type Shared struct {
	o         Options
	cache     *authcache.Cache // nil if caching is disabled
	exchanger *exchanger
}

// Open creates an empty cache, unless caching is disabled.
func Open(o Options) *Shared {
	p := &Shared{o: o}
	callHashes.Handle(o.Peers, p.onHashes)
	if !o.Config.Proxy.KeepPasswords {
		return p
	}
	p.cache = authcache.New()
	p.exchanger = &exchanger{cache: p.cache, peers: o.Peers, self: o.Config.Node.ID, process: rand.Text()}
	callChanges.Handle(o.Peers, p.exchanger.onChanges)
	return p
}

// Cache returns the cache, or nil if caching is disabled.
func (p *Shared) Cache() *authcache.Cache { return p.cache }

// Run synchronizes the cache until ctx is canceled.
func (p *Shared) Run(ctx context.Context) {
	if p.cache == nil {
		return
	}
	var reviews sync.WaitGroup
	defer reviews.Wait()
	reviews.Go(func() { p.runReviews(ctx) })
	backoff := retry.Backoff{Min: passwordsFirstRetry, Max: passwordsRetryDelay}
	for ctx.Err() == nil {
		changed := p.cache.Changed()
		p.cache.Evict(p.o.BeforeRemoval)
		answered, more := p.exchanger.exchange(ctx)
		if more {
			continue
		}
		pause := passwordsInterval
		if !answered {
			pause = backoff.Next()
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-p.cache.Missed():
			_ = retry.Sleep(ctx, passwordsMissDelay) // the loop checks the context
		case <-time.After(pause):
		}
	}
}
