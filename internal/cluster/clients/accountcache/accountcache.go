// Package accountcache keeps what the proxy reads about an account before a login, so that a connection
// costs no query. Accounts change only through statements in the replicated log. A value is therefore
// valid until the next transaction that is logged as a statement.
package accountcache

import (
	"context"
	"sync"
	"time"
)

const (
	// maxUsers limits the entries of one generation. At the limit, a new generation begins, and the entries that were not
	// used during the last one are removed.
	maxUsers = 10_000
	// maxNameLength is the length in bytes of the longest user name that is cached.
	maxNameLength = 128
	// logTimeout limits the waits for the log. After that time, the value is read without the cache.
	logTimeout = 50 * time.Millisecond
)

// Log is the master's view of the replicated log.
type Log interface {
	// LastStatement returns the position of the last statement among all transactions that were acknowledged
	// before the call. It fails if this node is not the master.
	LastStatement(ctx context.Context) (uint64, error)
	// AwaitApplied waits until the server has committed the transactions that LastStatement has seen.
	AwaitApplied(ctx context.Context) error
}

// Cache holds one value for each user name. It is safe for concurrent use.
type Cache[V any] struct {
	log  Log
	load func(ctx context.Context, user string) (V, error)

	mu        sync.Mutex
	statement uint64 // the result of Log.LastStatement for which the values are valid
	values    map[string]V
	older     map[string]V // the previous generation
}

// New returns a cache of the function load, which reads the local server.
func New[V any](log Log, load func(ctx context.Context, user string) (V, error)) *Cache[V] {
	return &Cache[V]{log: log, load: load, values: map[string]V{}}
}

// Get returns a value that reflects every account statement that was acknowledged before the call. The
// caller must not modify it.
func (c *Cache[V]) Get(ctx context.Context, user string) (V, error) {
	brief, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	statement, err := c.log.LastStatement(brief)
	if err != nil || len(user) > maxNameLength {
		return c.load(ctx, user)
	}
	if value, ok := c.find(statement, user); ok {
		return value, nil
	}
	applied := c.log.AwaitApplied(brief) == nil
	value, err := c.load(ctx, user)
	if applied && err == nil {
		c.store(statement, user, value)
	}
	return value, err
}

func (c *Cache[V]) find(statement uint64, user string) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	value, ok := c.values[user]
	if !ok {
		if value, ok = c.older[user]; ok {
			c.add(user, value)
		}
	}
	return value, ok && c.statement == statement
}

func (c *Cache[V]) store(statement uint64, user string, value V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if statement < c.statement {
		return
	}
	if statement > c.statement {
		c.values, c.older = map[string]V{}, nil
	}
	c.statement = statement
	c.add(user, value)
}

// add stores a value in the current generation. The caller holds mu.
func (c *Cache[V]) add(user string, value V) {
	if len(c.values) == maxUsers {
		c.values, c.older = map[string]V{}, c.values
	}
	c.values[user] = value
}
