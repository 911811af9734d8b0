package clientlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/panics"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// maxQueued and maxQueuedBytes limit the events that wait to be written. Further events are dropped.
	maxQueued      = 8192
	maxQueuedBytes = 64 << 20
	// batchBytes is the size from which collected lines are written although more events wait.
	batchBytes = 32 << 10
	// retryInterval is how often a failed file is tried again while no events arrive.
	retryInterval = 10 * time.Second
)

// file is one log of this node: a queue of events, and the rotated files that receive their records.
type file struct {
	path string
	keys *keystore.Store
	node paxos.NodeID
	log  *slog.Logger
	// coverage has no periods, except for the access log.
	coverage *coverage

	queue       chan event
	queuedBytes atomic.Int64
	budget      atomic.Int64
	configured  chan struct{} // has an element if the budget may have changed
	dropped     atomic.Uint64 // since the start
	unreported  atomic.Uint64 // the dropped records that no line of the file counts yet
	droppedAt   atomic.Int64  // Unix time

	// rotation is held while the files can be renamed, and while a reader opens them.
	rotation sync.Mutex

	// The remaining fields belong to run.
	out     *telemetry.File // nil until the first write, and after a failure
	batch   bytes.Buffer
	batched uint64 // the number of records in batch
	failing bool
}

// event is something that has happened. Its records are made later, outside the proxy's event loop.
type event struct {
	size    int64 // the memory that it holds
	records func() []api.ClientRecord
}

func newFile(path string, keys *keystore.Store, node paxos.NodeID, log *slog.Logger) *file {
	f := &file{path: path, keys: keys, node: node, log: log, coverage: new(coverage), queue: make(chan event, maxQueued), configured: make(chan struct{}, 1)}
	f.budget.Store(connectionsBudget)
	return f
}

func (f *file) setBudget(bytes int64) {
	if f.budget.Swap(bytes) == bytes {
		return
	}
	select {
	case f.configured <- struct{}{}:
	default:
	}
}

// enqueue never blocks.
func (f *file) enqueue(size int, records func() []api.ClientRecord) {
	e := event{size: int64(size), records: records}
	if f.queuedBytes.Add(e.size) <= maxQueuedBytes {
		select {
		case f.queue <- e:
			return
		default:
		}
	}
	f.queuedBytes.Add(-e.size)
	f.drop(1)
}

func (f *file) drop(n uint64) {
	if n > 0 {
		f.dropped.Add(n)
		f.unreported.Add(n)
		f.droppedAt.Store(time.Now().Unix())
	}
}

// run writes events until the channel is closed and the queue is empty. It creates the file with the first
// record.
func (f *file) run(closed <-chan struct{}) {
	defer f.close()
	retry := time.NewTicker(retryInterval)
	defer retry.Stop()
	for {
		select {
		case e := <-f.queue:
			f.add(e)
			if len(f.queue) == 0 {
				f.flush()
			}
		case <-retry.C:
			f.flush()
		case <-f.configured:
			f.close()
			if f.exists() {
				f.report(f.write(nil))
			}
		case <-closed:
			for range len(f.queue) {
				f.add(<-f.queue)
			}
			f.flush()
			return
		}
	}
}

func (f *file) add(e event) {
	var records []api.ClientRecord
	err := panics.Confine(f.log, func() error {
		records = e.records()
		return nil
	})
	if err != nil {
		f.drop(1)
	}
	for _, r := range records {
		f.encode(r)
		f.batched++
		if f.batch.Len() >= batchBytes {
			f.flush()
		}
	}
	f.queuedBytes.Add(-e.size)
}

func (f *file) encode(r api.ClientRecord) {
	r.Time, r.Node = r.Time.UTC().Truncate(time.Microsecond), f.node
	writeRecord(&f.batch, r)
}

func writeRecord(b *bytes.Buffer, r api.ClientRecord) {
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	_ = e.Encode(r) // cannot fail: the fields are texts, finite numbers and a current time
}

// flush writes the batch, followed by the number of records that were dropped before.
func (f *file) flush() {
	lost := f.unreported.Load()
	if lost > 0 {
		f.encode(api.ClientRecord{Time: time.Now(), Event: api.RecordLeftOut, Count: lost})
	}
	if f.batch.Len() == 0 {
		return
	}
	err := f.write(f.keys.SealLines(f.batch.Bytes()))
	if err == nil {
		f.unreported.Add(-lost)
	} else {
		f.drop(f.batched)
	}
	f.report(err)
	f.batch.Reset()
	f.batched = 0
}

func (f *file) report(err error) {
	if err != nil && !f.failing {
		f.log.Warn("client log not written", telemetry.KeyFile, f.path, telemetry.KeyError, err)
	}
	f.failing = err != nil
}

func (f *file) write(lines []byte) (err error) {
	f.rotation.Lock()
	defer f.rotation.Unlock()
	if !f.exists() { // somebody has moved or deleted it
		f.close()
	}
	if f.out == nil {
		err = f.open()
	}
	if err == nil && len(lines) > 0 {
		_, err = f.out.Write(lines)
	}
	if err != nil {
		f.close()
	}
	return err
}

func (f *file) open() error {
	out, err := telemetry.OpenFile(f.path)
	if err != nil {
		return err
	}
	f.out = out
	if endsInsideLine(f.path) { // after a crash, or on a full disk
		_, err = out.Write([]byte{'\n'})
	}
	return errors.Join(err, out.SetBudget(f.budget.Load()))
}

func endsInsideLine(path string) bool {
	in, err := os.Open(path)
	if err != nil {
		return false
	}
	defer in.Close()
	if _, err := in.Seek(-1, io.SeekEnd); err != nil {
		return false
	}
	var last [1]byte
	_, err = in.Read(last[:])
	return err == nil && last[0] != '\n'
}

func (f *file) exists() bool {
	_, err := os.Stat(f.path)
	return !errors.Is(err, fs.ErrNotExist)
}

func (f *file) close() {
	if f.out != nil {
		_ = f.out.Close() // its writes have succeeded or been counted
		f.out = nil
	}
}
