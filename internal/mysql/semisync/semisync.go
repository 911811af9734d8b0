// Package semisync encodes and decodes MySQL's semi-synchronous replication protocol, and tracks
// what a replica may acknowledge.
//
// It is not a replica: it has no connection and no goroutine.
//
// Invariants: an acknowledgement covers everything up to a binary log position, so only the newest
// position matters. The acknowledged position never decreases. It also never exceeds what the
// source has sent, because the source would then complete commits that no replica has received.
//
// The formats follow the server's plugins semisync_source and semisync_replica (ReplSemiSyncBase).
package semisync

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
)

const (
	// Magic starts the semi-sync part of every packet, in both directions.
	Magic = 0xef
	// HeaderSize is the number of bytes that the source inserts between the OK byte and an event.
	HeaderSize = 2

	flagNeedAck = 1
)

// ErrMalformed is wrapped by every error about an invalid semi-sync packet.
var ErrMalformed = errors.New("malformed semi-sync packet")

// ParseHeader parses the semi-sync header before an event, and reports whether a commit is waiting
// for the event to be acknowledged. Every event has the header once the replica has registered as
// semi-synchronous. If an event spans several packets, only the first packet has the header.
//
//	+-----------+---------------------+-------+
//	| u8 = 0xef | u8, bit 0: need ACK | event |
//	+-----------+---------------------+-------+
func ParseHeader(b []byte) (needAck bool, err error) {
	if len(b) < HeaderSize || b[0] != Magic {
		return false, fmt.Errorf("parse semi-sync header: %w", ErrMalformed)
	}
	return b[1]&flagNeedAck != 0, nil
}

// AppendHeader appends the header that ParseHeader reads.
func AppendHeader(b []byte, needAck bool) []byte {
	if needAck {
		return append(b, Magic, flagNeedAck)
	}
	return append(b, Magic, 0)
}

// Position is the end of an event in a server's binary log. The zero value precedes all other
// positions.
type Position struct {
	File string
	Pos  uint64
}

// Compare orders positions by file, and then by offset. The names of a server's binary log files
// differ only in their sequence number, so a longer name means a later file.
func (p Position) Compare(o Position) int {
	if p.File != o.File {
		if len(p.File) != len(o.File) {
			return len(p.File) - len(o.File)
		}
		return strings.Compare(p.File, o.File)
	}
	switch {
	case p.Pos < o.Pos:
		return -1
	case p.Pos > o.Pos:
		return 1
	}
	return 0
}

// After reports whether p is after o.
func (p Position) After(o Position) bool { return p.Compare(o) > 0 }

// IsZero reports whether p is the zero position.
func (p Position) IsZero() bool { return p == Position{} }

func (p Position) String() string { return fmt.Sprintf("%s:%d", p.File, p.Pos) }

// AppendAck appends the payload of a packet that acknowledges everything up to p. The packet must
// have sequence number 0.
//
//	+-----------+--------------+---------------------+
//	| u8 = 0xef | position u64 | file name, the rest |
//	+-----------+--------------+---------------------+
func AppendAck(b []byte, p Position) []byte {
	b = append(b, Magic)
	b = binary.LittleEndian.AppendUint64(b, p.Pos)
	return append(b, p.File...)
}
