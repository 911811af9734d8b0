package archive

import (
	"encoding/binary"
	"fmt"

	"github.com/phxsql/phxsql/paxos"
)

// A log object has the following format before it is sealed (compressed and encrypted). All
// integers are little-endian.
//
//	+-------------+------------+------------+-----------+-----------+
//	| version     | size of    | the        | first     | number of |
//	| u8 = 1      | name u8    | cluster    | instance  | entries   |
//	|             |            |            | u64       | u32       |
//	+-------------+------------+------------+-----------+-----------+
//	then for each instance: | kind u8 | size u32 | data |
const (
	logVersion     = 1
	entryHeadSize  = 1 + 4
	maxLogContent  = 4 * MaxObject
	logFixedHeader = 2 + 8 + 4
)

// SizeOf returns the approximate size of an entry in a log object, in bytes.
func SizeOf(e paxos.Entry) int { return entryHeadSize + len(e.Data) }

func encodeLog(cluster string, entries []paxos.Entry) []byte {
	le := binary.LittleEndian
	size := logFixedHeader + len(cluster)
	for _, e := range entries {
		size += SizeOf(e)
	}
	b := make([]byte, 0, size)
	b = append(b, logVersion, byte(len(cluster)))
	b = append(b, cluster...)
	b = le.AppendUint64(b, uint64(entries[0].Instance))
	b = le.AppendUint32(b, uint32(len(entries)))
	for i, e := range entries {
		if e.Instance != entries[0].Instance+paxos.Instance(i) {
			panic(fmt.Sprintf("archive: instance %d follows %d", e.Instance, entries[0].Instance+paxos.Instance(i)-1))
		}
		b = append(b, byte(e.Kind))
		b = le.AppendUint32(b, uint32(len(e.Data)))
		b = append(b, e.Data...)
	}
	return b
}

// logObject is the content of an archived range of the log. The field link is the fingerprint of
// the log's history just before the first entry (see Anchor), or zero if the object records none.
type logObject struct {
	link    Anchor
	entries []paxos.Entry
}

// openLog decrypts and decompresses a log object. It verifies that the object belongs to the
// cluster, and holds the log positions that its name states.
func openLog(cluster string, s Span, sealed []byte, keys Keys) (logObject, error) {
	link, b, err := unsealLinked(sealed, keys, maxLogContent)
	if err != nil {
		return logObject{}, err
	}
	entries, err := decodeLog(cluster, s, b)
	return logObject{link, entries}, err
}

func decodeLog(cluster string, s Span, b []byte) ([]paxos.Entry, error) {
	le := binary.LittleEndian
	if len(b) < logFixedHeader || b[0] != logVersion {
		return nil, fmt.Errorf("its version is unknown (was it written by a newer version of this program?): %w", ErrDamaged)
	}
	name := int(b[1])
	if b = b[2:]; len(b) < name+12 || string(b[:name]) != cluster {
		return nil, fmt.Errorf("it does not belong to cluster %s: %w", cluster, ErrDamaged)
	}
	first, n := le.Uint64(b[name:]), le.Uint32(b[name+8:])
	b = b[name+12:]
	if first != uint64(s.First) || uint64(n) != uint64(s.Last-s.First)+1 || int(n) > len(b)/entryHeadSize {
		return nil, fmt.Errorf("it contains %d instances starting at %d: %w", n, first, ErrDamaged)
	}
	entries := make([]paxos.Entry, 0, n)
	for i := range paxos.Instance(n) {
		if len(b) < entryHeadSize || uint64(le.Uint32(b[1:])) > uint64(len(b)-entryHeadSize) {
			return nil, fmt.Errorf("instance %d is truncated: %w", s.First+i, ErrDamaged)
		}
		end := entryHeadSize + int(le.Uint32(b[1:]))
		entries = append(entries, paxos.Entry{Instance: s.First + i, Kind: paxos.EntryKind(b[0]), Data: b[entryHeadSize:end:end]})
		b = b[end:]
	}
	if len(b) != 0 {
		return nil, fmt.Errorf("%d bytes are left over: %w", len(b), ErrDamaged)
	}
	return entries, nil
}
