package applier

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// optionalWorkLimit is the total time for which optional work may delay one step of a promotion.
const optionalWorkLimit = 2 * time.Second

var errAbandoned = errors.New("abandoned for a change of role (hint: repeat the statement if this node has become the master)")

// precedence lets the steps of a promotion interrupt work that no row depends on. It is safe for concurrent use.
type precedence struct {
	mu      sync.Mutex
	steps   int           // the steps in progress
	delayed time.Duration // how long optional work has run during them
}

// claim marks a step as in progress until release is called.
func (p *precedence) claim() (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.steps++
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.steps--
		if p.steps == 0 {
			p.delayed = 0
		}
	}
}

// charge adds to the delay of the steps in progress, and reports whether it has reached the limit.
func (p *precedence) charge(d time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.steps > 0 {
		p.delayed += d
	}
	return p.delayed >= optionalWorkLimit
}

// runOptional calls work. It cancels that, and returns errAbandoned, once a step has been delayed for too long.
func (p *precedence) runOptional(ctx context.Context, work func(context.Context) error) error {
	if p.charge(0) {
		return errAbandoned
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for retry.Sleep(ctx, readerCheckEvery) == nil {
			if p.charge(readerCheckEvery) {
				cancel(errAbandoned)
			}
		}
	}()
	err := work(ctx)
	if err != nil && errors.Is(context.Cause(ctx), errAbandoned) {
		return errors.Join(errAbandoned, err)
	}
	return err
}
