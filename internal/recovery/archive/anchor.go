package archive

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// These constants limit the range of log entries from which an Anchor, the fingerprint of a log's
// history, is computed.
const (
	anchorEntries = 64
	anchorBytes   = 8 << 20
	digestSize    = 16
)

// Anchor is a fingerprint of a log's history up to and including the log position (instance) Last.
// Two logs with the same anchor are equal up to Last. The zero Anchor means that the history is
// unknown.
//
// The fingerprint is a digest of the entries from First to Last. The entry at Last alone is not
// always enough, because some entries, such as no-ops, are identical in every history. The range
// therefore extends backward to the nearest entry that contains a timestamp, which is unique to one
// history. It stops sooner at the start of the log, or at the limits anchorEntries and anchorBytes.
type Anchor struct {
	First  paxos.Instance `json:"first"`
	Last   paxos.Instance `json:"last"`
	Digest string         `json:"digest"` // hexadecimal
}

// AnchorAt returns the anchor of a chosen instance, or zero if that instance has been trimmed.
func AnchorAt(log journal.Log, last paxos.Instance) (Anchor, error) {
	sums, size := map[paxos.Instance]entrySum{}, 0
	for i := last; i >= max(log.First(), 1) && len(sums) < anchorEntries && size < anchorBytes; i-- {
		e, err := log.Read(i)
		if err != nil && i < log.First() {
			break // the entry has been trimmed in the meantime
		}
		if err != nil {
			return Anchor{}, fmt.Errorf("read instance %d: %w", i, err)
		}
		sums[i], size = sumOf(e), size+len(e.Data)
		if hasTimestamp(e) {
			break
		}
	}
	if len(sums) == 0 {
		return Anchor{}, nil
	}
	a := Anchor{First: last + 1 - paxos.Instance(len(sums)), Last: last}
	a.Digest, _ = a.digest(func(i paxos.Instance) (entrySum, bool) { return sums[i], true })
	return a, nil
}

func hasTimestamp(e paxos.Entry) bool {
	if e.Kind != paxos.Normal {
		return false
	}
	v, err := entry.Decode(e.Data)
	return err == nil && v.Kind != entry.Epoch && (v.Kind != entry.Chunk || v.Offset == 0)
}

type entrySum [sha256.Size]byte

func sumOf(e paxos.Entry) entrySum {
	h := sha256.New()
	h.Write([]byte{byte(e.Kind)})
	h.Write(e.Data)
	return entrySum(h.Sum(nil))
}

// digest computes the digest of the anchor's range. It returns false if an entry is unavailable.
func (a Anchor) digest(sum func(paxos.Instance) (entrySum, bool)) (string, bool) {
	if a.First == 0 || a.Last-a.First >= anchorEntries {
		return "", false
	}
	h := sha256.New()
	for n := range a.Last - a.First + 1 {
		s, ok := sum(a.First + n)
		if !ok {
			return "", false
		}
		h.Write(s[:])
	}
	return hex.EncodeToString(h.Sum(nil)[:digestSize]), true
}

// A link ties a log object to the entries before it: it is the Anchor (history fingerprint) of the
// log just before the object's first entry. The link is stored in the object as a zstd skippable
// frame (RFC 8878, section 3.1.2), which earlier releases ignore. All integers are little-endian.
//
//	+-----------+---------------+-----------+----------+-----------+-------------------+
//	| magic u32 | size u32 = 36 | first u64 | last u64 | digest 16 | CRC-32 of the rest |
//	+-----------+---------------+-----------+----------+-----------+-------------------+
const (
	linkMagic = "\x50\x2a\x4d\x18"
	linkSize  = 8 + 16 + digestSize + 4
)

func encodeLink(a Anchor) []byte {
	digest, err := hex.DecodeString(a.Digest)
	if err != nil || len(digest) != digestSize {
		return nil
	}
	le := binary.LittleEndian
	b := le.AppendUint32([]byte(linkMagic), linkSize-8)
	b = append(le.AppendUint64(le.AppendUint64(b, uint64(a.First)), uint64(a.Last)), digest...)
	return le.AppendUint32(b, crc32.ChecksumIEEE(b))
}

func decodeLink(b [linkSize]byte) (Anchor, error) {
	le := binary.LittleEndian
	if le.Uint32(b[linkSize-4:]) != crc32.ChecksumIEEE(b[:linkSize-4]) {
		return Anchor{}, errors.New("the checksum of its link is wrong")
	}
	return Anchor{paxos.Instance(le.Uint64(b[8:])), paxos.Instance(le.Uint64(b[16:])), hex.EncodeToString(b[24 : 24+digestSize])}, nil
}

// ErrMixed means that the objects of one timeline belong to different histories.
var ErrMixed = hint.Add(errors.New("the archive mixes two histories of the cluster"),
	"two clusters with the same ID have written to the target; restore an earlier point in time, or take a new full backup")

// continuity verifies that a restore does not mix two histories of the log. Each log object must
// continue the objects before it, and the restored full backup must belong to the same history. To
// check an object, continuity uses the object's link: a stored fingerprint (Anchor) of the entries
// that precede the object. Objects written by earlier releases have no link.
type continuity struct {
	backup Anchor                      // see Manifest.Anchor
	end    paxos.Instance              // last instance of the objects verified so far
	recent map[paxos.Instance]entrySum // hashes of the most recently verified entries, at most anchorEntries of them
}

// add verifies that a log object continues the history of the objects before it.
func (c *continuity) add(o logObject) error {
	first, last := o.entries[0].Instance, o.entries[len(o.entries)-1].Instance
	if last <= c.end {
		return nil
	}
	sum := func(i paxos.Instance) (entrySum, bool) {
		if i >= first && i <= last {
			return sumOf(o.entries[i-first]), true
		}
		s, ok := c.recent[i]
		return s, ok
	}
	for i, want := range c.recent {
		if got, _ := sum(i); got != want {
			return fmt.Errorf("instance %d has two values: %w", i, ErrMixed)
		}
	}
	if digest, ok := o.link.digest(sum); ok && digest != o.link.Digest {
		return fmt.Errorf("the entries do not follow instance %d: %w", o.link.Last, ErrMixed)
	}
	if digest, ok := c.backup.digest(sum); ok && digest != c.backup.Digest {
		return fmt.Errorf("the full backup has a different value at instance %d: %w", c.backup.Last, ErrMixed)
	}
	recent := map[paxos.Instance]entrySum{}
	for n := range min(last, anchorEntries) {
		if s, ok := sum(last - n); ok {
			recent[last-n] = s
		}
	}
	c.end, c.recent = last, recent
	return nil
}
