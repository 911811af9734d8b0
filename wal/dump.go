package wal

import (
	"errors"
	"fmt"
	"iter"

	"github.com/phxsql/phxsql/vfs"
)

// Raw is a record as stored in a file.
type Raw struct {
	File   string
	Offset int64  // file offset of the record header, in bytes
	Batch  uint64 // sequence number; 0 if the batch header is damaged
	// Head reports that the record is in the first batch of a segment. That batch begins with
	// copies of all state and trim records.
	Head   bool
	Record Record
	// Damage is set if the record is damaged. Record then holds the fields that could be recovered,
	// if any. The end of a log that is in use may appear damaged.
	Damage *CorruptError
	// KeyMissing reports that Record has no payload, because it is encrypted with a key that was not given.
	KeyMissing bool
}

// Records returns all records of the log in a directory, in append order, including superseded and
// trimmed ones. It takes no lock and changes nothing, so it works on a log that is in use or
// damaged. A file system error ends the iteration.
func Records(fs vfs.FS, dir string) iter.Seq2[Raw, error] { return RecordsWithKeys(fs, dir, nil) }

// RecordsWithKeys is like Records, and decrypts the payloads.
func RecordsWithKeys(fs vfs.FS, dir string, keys []Key) iter.Seq2[Raw, error] {
	ring := newKeyring(keys)
	return func(yield func(Raw, error) bool) {
		names, err := fs.List(dir)
		numbers := segmentNumbers(names)
		if err == nil && len(numbers) == 0 {
			err = ErrNoLog
		}
		if err != nil {
			yield(Raw{}, fmt.Errorf("list log %s: %w", dir, err))
			return
		}
		for _, n := range numbers {
			if err := dumpSegment(fs, dir, n, ring, yield); err != nil {
				if !errors.Is(err, errStop) {
					yield(Raw{}, fmt.Errorf("read segment %d: %w", n, err))
				}
				return
			}
		}
	}
}

// errStop signals that the consumer has stopped the iteration.
var errStop = errors.New("stop")

func dumpSegment(fs vfs.FS, dir string, number uint64, keys *keyring, yield func(Raw, error) bool) error {
	f, head, err := openSegment(fs, dir, number, false)
	if f == nil {
		return err
	}
	defer f.Close()
	name := segmentName(dir, number)
	if corrupt, ok := errors.AsType[*CorruptError](err); ok {
		if !yield(Raw{File: name, Damage: corrupt}, nil) {
			return errStop
		}
		return nil // without the log's identity, no record's checksum can be verified
	}
	seg := newSegment(head.id, number)
	seg.file = f
	s, err := newScanner(f, seg.seeds)
	if err != nil {
		return err
	}
	_, err = s.batches(func(b foundBatch) error { return dumpBatch(seg, keys, name, b, yield) })
	return err
}

// dumpBatch yields the records and the damaged ranges of a batch, in offset order.
func dumpBatch(seg *segment, keys *keyring, name string, b foundBatch, yield func(Raw, error) bool) error {
	flaws := b.flaws
	raw := Raw{File: name, Batch: b.head.seq, Head: b.head.flags&flagHead != 0}
	before := func(off int64) bool {
		for len(flaws) > 0 && flaws[0].off < off {
			r := raw
			r.Offset = flaws[0].off
			r.Damage = &CorruptError{File: name, Offset: r.Offset, Cause: flaws[0].cause, Err: flaws[0].err}
			if flaws[0].known {
				r.Record = flaws[0].head.record(nil)
			}
			flaws = flaws[1:]
			if !yield(r, nil) {
				return false
			}
		}
		return true
	}
	for _, rec := range b.records {
		payload := make([]byte, rec.head.length)
		if _, err := seg.file.ReadAt(payload, rec.off+recordHeader); err != nil {
			return fmt.Errorf("read %d bytes at offset %d: %w", len(payload), rec.off+recordHeader, err)
		}
		payload, err := keys.decrypt(seg, rec.head, payload)
		r := raw
		r.Offset, r.Record = rec.off, rec.head.record(payload)
		r.KeyMissing = errors.Is(err, ErrKey)
		if errors.Is(err, errNotAuthentic) {
			r.Damage = &CorruptError{File: name, Offset: r.Offset, Cause: err.Error()}
		}
		if !before(rec.off) || !yield(r, nil) {
			return errStop
		}
	}
	if !before(1 << 62) {
		return errStop
	}
	return nil
}
