package backup

import (
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
)

func TestFlushArchivesThePendingEntries(t *testing.T) {
	for _, waited := range []time.Duration{0, 100 * time.Millisecond, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newBucketCluster(t, 0)
			c.config.LogDelay = config.Duration(30 * time.Second)
			c.start()
			c.idle(time.Minute)
			c.log.commit()
			c.idle(waited)
			began := time.Now()
			for _, b := range c.members {
				b.Flush(t.Context())
			}
			took := time.Since(began) // in simulated time
			c.stop()
			progress, err := c.archive().Progress(t.Context())
			if progress.End != c.log.Chosen() || err != nil || took > flushPoll {
				t.Errorf("%v after the commit: the archive ends at %d after %v (%v), and the log at %d", waited, progress.End, took, err, c.log.Chosen())
			}
		})
	}
}

// breakingTransport fails each request once it is broken.
type breakingTransport struct {
	http.RoundTripper
	broken *atomic.Bool
}

func (b breakingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if b.broken.Load() {
		return nil, errors.New("connection refused")
	}
	return b.RoundTripper.RoundTrip(r)
}

func TestFlushDoesNotWaitForAFailingTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		c := newBucketCluster(t, 0)
		c.start(func(o *Options) { o.Transport = breakingTransport{o.Transport, &broken} })
		c.idle(time.Minute)
		broken.Store(true)
		c.log.commit()
		c.idle(10 * time.Second)
		began := time.Now()
		c.members[0].Flush(t.Context())
		if took := time.Since(began); took > flushPoll { // in simulated time
			t.Errorf("Flush took %v", took)
		}
	})
}
