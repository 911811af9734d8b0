package sessions

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// A new master must not assign the connection IDs that clients know from earlier masters, and mysqld can
// skip an ID only by accepting a connection. With the consecutive IDs of a large connection pool, that
// would delay the first client by seconds. Followers therefore skip such IDs in advance.

const (
	skipInterval = time.Second
	// toleratedSkips is the number of IDs that a new master may have to skip, beyond one for each client.
	toleratedSkips = 128
)

// SkipHeldIDs keeps the next connection ID of the local server clear of the IDs that clients know, until ctx
// ends. It acts only while the function maySkip returns true.
func (c *Clients) SkipHeldIDs(ctx context.Context, maySkip func() bool) {
	for range retry.Every(ctx, skipInterval) {
		if !maySkip() {
			continue
		}
		held := c.heldIDs(ctx)
		if len(held) <= toleratedSkips {
			continue
		}
		next, err := c.db.Sessions.NextID(ctx)
		// A failure needs no report: the server is not running, or a new master skips the IDs itself.
		for n := idsToSkip(held, next); n > 0 && err == nil && maySkip(); n-- {
			err = c.db.Sessions.SkipID(ctx)
		}
	}
}

// heldIDs returns the connection IDs that the clients of the live members know, in ascending order.
func (c *Clients) heldIDs(ctx context.Context) []uint32 {
	ctx, cancel := context.WithTimeout(ctx, skipInterval)
	defer cancel()
	held := c.proxy.HeldIDs()
	var mu sync.Mutex
	c.members.HeldIDs(ctx, func(_ uint64, ids []uint32) {
		mu.Lock()
		defer mu.Unlock()
		held = append(held, ids...)
	})
	slices.Sort(held)
	return slices.Compact(held)
}

// idsToSkip returns how many IDs a server should skip, from its next ID on. Afterward, the held IDs in any
// range that begins at the server's next ID exceed the free ones by at most toleratedSkips. The result is at
// most twice the number of held IDs, which must be sorted.
func idsToSkip(held []uint32, next uint32) int {
	first, _ := slices.BinarySearch(held, next)
	skip, worst := 0, toleratedSkips
	for i, id := range held[first:] {
		length := int(id-next) + 1
		free := length - (i + 1)
		if excess := i + 1 - free; excess > worst {
			skip, worst = length, excess
		}
	}
	return skip
}
