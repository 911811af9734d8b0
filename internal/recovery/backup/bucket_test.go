package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/s3test"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// The shape of the archive of a cluster that has committed every second.
const (
	day           = 24 * time.Hour
	objectsPerDay = int(day/time.Second) / mergeCount
)

// growingLog is a fakeLog to which a test can append while a sender reads it.
type growingLog struct {
	first paxos.Instance
	end   atomic.Uint64
	size  int
	mu    sync.Mutex
	grown notify.Broadcast
}

func (l *growingLog) First() paxos.Instance  { return l.first }
func (l *growingLog) Chosen() paxos.Instance { return paxos.Instance(l.end.Load()) }

func (l *growingLog) commit() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end.Add(1)
	l.grown.Send()
}

func (l *growingLog) WaitChosen(ctx context.Context, i paxos.Instance) error {
	for ctx.Err() == nil {
		l.mu.Lock()
		grown := l.grown.Wait()
		l.mu.Unlock()
		if l.Chosen() >= i {
			return nil
		}
		select {
		case <-grown:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func (l *growingLog) Read(i paxos.Instance) (paxos.Entry, error) {
	return (&fakeLog{first: l.first, end: l.Chosen(), size: l.size}).Read(i)
}

// bucketCluster is three members with a mock bucket, in simulated time. Their servers are down, so it
// begins with a recent full backup.
type bucketCluster struct {
	*testing.T
	bucket  *s3test.Mock
	log     *growingLog
	config  config.Backup
	members []*Backup // the first is the sender
	stop    func()
}

// newBucketCluster returns a stopped cluster with the archive of a number of days.
func newBucketCluster(t *testing.T, days int) *bucketCluster {
	c := &bucketCluster{T: t, bucket: s3test.NewMock(), log: &growingLog{size: 10}}
	c.config = config.Backup{
		Target: c.bucket.Target, PublicKey: config.NoKey, Keep: config.Duration(3650 * day), Interval: config.Duration(30 * day),
		LogDelay: config.Duration(time.Second),
	}
	began, objects := time.Now().Add(-time.Duration(days)*day), days*objectsPerDay+1
	c.bucket.Add("clusters/C", nil, began)
	for n := range days + 1 {
		c.addFullBackup(n*objectsPerDay+1, began.Add(time.Duration(n)*day))
	}
	content := make([]byte, 100)
	for n := 1; n <= objects; n++ {
		at := began.Add(time.Duration(n/objectsPerDay) * day)
		c.bucket.Add(fmt.Sprintf("C/log/%020d-%020d-%s", n, n, stampOf(at)), content, at)
	}
	c.log.first = paxos.Instance(objects + 1)
	c.log.end.Store(uint64(objects + 1))
	return c
}

func stampOf(at time.Time) string { return at.UTC().Format("20060102T150405.000000Z") }

func (c *bucketCluster) addFullBackup(through int, at time.Time) {
	const unencrypted = "e3b0c44298fc1c14"
	id := fmt.Sprint("B", through)
	name := fmt.Sprintf("%020d-%020d-%s-100-%s", through, through, stampOf(at), id)
	c.bucket.Add(fmt.Sprintf("C/copies/.complete-100-%d-%s", through, name), nil, at)
	c.bucket.Add("C/copies/.key-"+id+"-"+unencrypted, nil, at)
	c.bucket.Add("C/copies/"+name, make([]byte, 100), at)
	c.bucket.Add("C/data/"+name+".00000001", make([]byte, 100), at)
}

func (c *bucketCluster) newMember(id paxos.NodeID) *Backup {
	dir := c.TempDir()
	b := newSender(dir, "", nil, false)
	b.o.Self = id
	b.o.Log, b.o.ConfigThrough = c.log, c.log.Chosen
	b.o.Config = func() config.Backup { return c.config }
	b.o.Chosen = func() (paxos.Instance, time.Time, bool) { return c.log.Chosen(), time.Now(), true }
	b.o.CaughtUp = func() (paxos.Instance, bool) { return c.log.Chosen(), true }
	b.o.Size = func() (int64, error) { return 0, nil }
	b.o.Members = func() []string { return []string{"db1", "db2", "db3"} }
	b.o.Transport, b.o.CredentialsFile = c.bucket, filepath.Join(dir, "credentials")
	c.check(os.WriteFile(b.o.CredentialsFile, []byte("aws_access_key_id = node\naws_secret_access_key = secret\n"), 0o600))
	return b
}

// start starts new members. They stop when the test ends.
func (c *bucketCluster) start(change ...func(sender *Options)) {
	ctx, cancel := context.WithCancel(c.Context())
	c.stop = func() {
		cancel()
		synctest.Wait()
	}
	c.members = []*Backup{c.newMember(1), c.newMember(2), c.newMember(3)}
	for _, f := range change {
		f(&c.members[0].o)
	}
	go c.members[0].Run(ctx)
	for _, b := range c.members {
		go AccessCheck{Backup: b, Eligible: func() bool { return true }, SenderFails: func() bool { return false }, AskSender: c.members[0].Sees}.Run(ctx)
	}
}

// idle lets time pass, and returns the requests of that time.
func (c *bucketCluster) idle(d time.Duration) s3test.Usage {
	c.bucket.TakeUsage()
	c.check(retry.Sleep(c.Context(), d))
	synctest.Wait()
	return c.bucket.TakeUsage()
}

// busy is like idle, with twenty commits per second. They never coincide with a timer of the sender.
func (c *bucketCluster) busy(d time.Duration) s3test.Usage {
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	go func() {
		for retry.Sleep(ctx, 49*time.Millisecond+1) == nil {
			c.log.commit()
		}
	}()
	return c.idle(d)
}

// archive opens the archive as an operator would.
func (c *bucketCluster) archive() *archive.Archive { return archive.Of(c.store(), "C") }

func (c *bucketCluster) store() archive.Store {
	store, err := archive.Open(c.bucket.Target, c.newMember(0).storeOptions(c.bucket.Target))
	c.check(err)
	return store
}

func (c *bucketCluster) checkHealthy() {
	c.Helper()
	for _, b := range c.members {
		if problems := reasons(b); problems != "" {
			c.Fatal(problems)
		}
	}
}

func (c *bucketCluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}
