package activity

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
	"unique"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// Each time series of the history is saved in a ring: a fixed set of files, of which the oldest is
// overwritten. A file holds a savedSteps value as JSON. It is compressed with gzip, whose checksum
// reveals damage. Files are replaced by renaming, and are never synced, so that they do not compete
// with the log for the disk. After a power failure, the latest files can therefore be old or
// damaged.
const (
	// maxFile limits the size of a file. Steps that do not fit are not saved. maxDecoded limits the
	// JSON in a file.
	maxFile, maxDecoded = 64 << 10, 4 << 20
	// loadStepsPerFile is the number of time steps in one file of the load history. Steps are
	// grouped because a single step is much smaller than a disk block.
	loadStepsPerFile = 30
	savedFormat      = 1
)

type savedSteps[T any] struct {
	Format int `json:"format"`
	// Node is the ID of the node that wrote the file. If a data directory is copied to another
	// node, the ID prevents that node from reporting the saved statements as its own.
	Node  paxos.NodeID `json:"node"`
	Steps series[T]    `json:"steps"`
}

// ring names the files of one series.
type ring struct {
	kind string
	resolution
	perFile int
}

func loadRing(i int) ring      { return ring{"load", loadResolutions[i], loadStepsPerFile} }
func statementRing(i int) ring { return ring{"sql", statementResolutions[i], 1} }

// files returns the number of files in the ring. The number allows for the oldest and the newest
// file being only partly filled.
func (r ring) files() int { return (r.slots()+r.perFile-1)/r.perFile + 1 }

// period returns the time that one file covers.
func (r ring) period() time.Duration { return time.Duration(r.perFile) * r.step }

func (r ring) name(file int) string {
	return fmt.Sprintf("%s-%.0fs-%d.json.gz", r.kind, r.step.Seconds(), file)
}

// encodeSince encodes the history files that must be rewritten: those that hold time steps at or
// after the given time. It adds each file's JSON to the given map, keyed by file name.
func encodeSince[T any](files map[string][]byte, r ring, s series[T], node paxos.NodeID, since time.Time) (err error) {
	for len(s) > 0 && err == nil {
		from := s[0].Start.Truncate(r.period())
		to := from.Add(r.period())
		steps := s.within(r.resolution, api.TimeRange{From: from, To: to})
		s = s[len(steps):]
		if to.After(since) {
			file := int(from.Unix() / int64(r.period().Seconds()) % int64(r.files()))
			files[r.name(file)], err = json.Marshal(savedSteps[T]{savedFormat, node, steps})
		}
	}
	return err
}

// readRing reads the history's saved time steps from a fixed set of files. It skips files that it
// cannot read, and returns their errors too.
func readRing[T any](o *Options, r ring, now time.Time) (all series[T], skipped []error) {
	for file := range r.files() {
		var saved savedSteps[T]
		switch err := readFile(o.Keys, filepath.Join(o.Dir, r.name(file)), &saved); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			skipped = append(skipped, fmt.Errorf("read %s: %w", r.name(file), err))
		case saved.Format == savedFormat && saved.Node == o.Self:
			all = append(all, saved.Steps...)
		}
	}
	return all.normalized(r.resolution, now), skipped
}

func readFile(keys *keystore.Store, path string, into any) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()                                         //nolint:errcheck // the file is only read
	stored, err := io.ReadAll(io.LimitReader(f, 2*maxFile)) // encryption makes a file longer
	if err == nil {
		stored, err = keys.Unseal(stored)
	}
	if err != nil {
		return err
	}
	z, err := gzip.NewReader(bytes.NewReader(stored))
	if err != nil {
		return err
	}
	b, err := io.ReadAll(io.LimitReader(z, maxDecoded))
	if err != nil {
		return err
	}
	return json.Unmarshal(b, into)
}

// writeFiles compresses and writes files. If one file fails, the other files are still written.
func writeFiles(keys *keystore.Store, dir string, files map[string][]byte) (failure error) {
	if err := os.Mkdir(dir, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	var b bytes.Buffer
	z, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed) // the level is valid
	temporary := filepath.Join(dir, "next.tmp")
	for name, content := range files {
		b.Reset()
		z.Reset(&b)
		_, err := z.Write(content)
		err = errors.Join(err, z.Close())
		if b.Len() > maxFile {
			err = fmt.Errorf("write %s: %d bytes exceed the limit of %d", name, b.Len(), maxFile)
		}
		if err == nil {
			err = datadir.ReplaceThrough(temporary, filepath.Join(dir, name), 0o640, datadir.Content(keys.Seal(b.Bytes())))
		}
		if err != nil {
			failure = err
		}
	}
	return failure
}

type savedStatement struct {
	api.Statement
	measures
}

// MarshalJSON encodes the statements, trimmed to the number that a finished time step keeps.
func (t totals) MarshalJSON() ([]byte, error) {
	list := []savedStatement{}
	for id, m := range t.trimmed(keptPerStep) {
		list = append(list, savedStatement{id.Value(), m})
	}
	return json.Marshal(list)
}

// UnmarshalJSON is the inverse of MarshalJSON.
func (t *totals) UnmarshalJSON(b []byte) error {
	var list []savedStatement
	err := json.Unmarshal(b, &list)
	*t = totals{}
	for _, s := range list {
		(*t)[unique.Make(s.Statement)] = s.measures
	}
	return err
}

// restore reads the saved history. It must run before the first sample.
func (r *Recorder) restore(now time.Time) {
	var skipped []error
	r.digestsMu.Lock()
	for i := range statementResolutions {
		steps, errs := readRing[totals](&r.o, statementRing(i), now)
		r.statements.steps[i], skipped = steps, append(skipped, errs...)
		if len(steps) > 0 && steps[0].Start.Add(statementResolutions[i].step).Before(r.since) {
			r.since = steps[0].Start
		}
	}
	r.digestsMu.Unlock()
	for i := range loadResolutions {
		steps, errs := readRing[[]meanLoad](&r.o, loadRing(i), now)
		r.mu.Lock()
		r.history[i], skipped = steps, append(skipped, errs...)
		r.mu.Unlock()
	}
	if len(skipped) > 0 {
		r.o.Logger.Warn("damaged history files skipped", telemetry.KeyDir, r.o.Dir, telemetry.KeyCount, len(skipped), telemetry.KeyError, skipped[0])
	}
}

// Save writes the changes of the history to disk every ten seconds, until ctx ends. A stalled disk
// can block it indefinitely, but it holds no lock while it writes.
func (r *Recorder) Save(ctx context.Context) {
	since, failing := r.started, false
	for range finishedSteps(ctx) {
		now := time.Now()
		err := r.save(since, now)
		if err != nil && !failing {
			r.o.Logger.Warn("load history not saved", telemetry.KeyDir, r.o.Dir, telemetry.KeyError, err)
		}
		since, failing = now, err != nil
	}
}

// save writes the history to disk: the statement statistics recorded since the given time, and the
// load recorded since the previous call.
func (r *Recorder) save(since, now time.Time) (err error) {
	files := map[string][]byte{}
	r.digestsMu.Lock()
	for i, steps := range r.statements.steps { // a sample is recorded in the step before its own time; see sampleDigests
		err = errors.Join(err, encodeSince(files, statementRing(i), steps, r.o.Self, since.Add(-time.Second)))
	}
	r.digestsMu.Unlock()
	r.mu.Lock()
	for i, steps := range r.history {
		err = errors.Join(err, encodeSince(files, loadRing(i), steps, r.o.Self, r.loadSaved.Add(-sampleEvery)))
	}
	r.loadSaved = now
	r.mu.Unlock()
	if err != nil {
		return err
	}
	return writeFiles(r.o.Keys, r.o.Dir, files)
}
