// Package gtid implements global transaction identifiers and GTID sets, in MySQL's text and binary
// forms.
//
// A set holds a list of intervals for each source (server UUID and tag). The most frequent
// operation is to add the next transaction number of the same source, as a master does for every
// transaction. That operation needs no search and no allocation.
//
// A GTID set does not identify the contents of the replicated log. After a rollback, mysqld may
// reuse a number for another transaction, and only the log position determines which of the two
// transactions is valid.
//
// Invariants of a set: the intervals of a source are ascending and nonempty, and neither overlap
// nor touch; sources without intervals are removed. Two sets with the same members therefore have
// identical representations.
package gtid

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/display"
)

// ErrMalformed is wrapped by every error about an invalid GTID or GTID set.
var ErrMalformed = errors.New("malformed GTID")

// MaxGNO is the largest transaction number.
const MaxGNO = math.MaxInt64 - 1

// MaxTag is the longest tag in bytes.
const MaxTag = 32

// UUID identifies a server.
type UUID [16]byte

// IsZero reports whether u is the zero UUID.
func (u UUID) IsZero() bool { return u == UUID{} }

func (u UUID) String() string {
	var b [36]byte
	return string(u.appendTo(b[:0]))
}

func (u UUID) appendTo(b []byte) []byte {
	for i, part := range [...][]byte{u[0:4], u[4:6], u[6:8], u[8:10], u[10:16]} {
		if i > 0 {
			b = append(b, '-')
		}
		b = hex.AppendEncode(b, part)
	}
	return b
}

// DeriveUUID returns the UUID (version 8, RFC 9562) that is made from the first 16 bytes of a hash.
func DeriveUUID(hash []byte) UUID {
	u := UUID(hash)
	u[6], u[8] = u[6]&0x0f|0x80, u[8]&0x3f|0x80
	return u
}

// ParseUUID parses the hyphenated form, in upper or lower case.
func ParseUUID(s string) (UUID, error) {
	var u UUID
	if len(s) != 36 || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return UUID{}, fmt.Errorf("parse uuid %q: %w", display.Clip(s, maxQuoted), ErrMalformed)
	}
	digits := s[0:8] + s[9:13] + s[14:18] + s[19:23] + s[24:36]
	if _, err := hex.Decode(u[:], []byte(digits)); err != nil {
		return UUID{}, fmt.Errorf("parse uuid %q: %w", display.Clip(s, maxQuoted), ErrMalformed)
	}
	return u, nil
}

// Source is the origin of a sequence of transaction numbers: a server UUID and an optional
// lowercase tag.
type Source struct {
	UUID UUID
	Tag  string
}

func (s Source) compare(o Source) int {
	for i := range s.UUID {
		if s.UUID[i] != o.UUID[i] {
			return int(s.UUID[i]) - int(o.UUID[i])
		}
	}
	return strings.Compare(s.Tag, o.Tag)
}

// GTID identifies one transaction. GNO is between 1 and MaxGNO.
type GTID struct {
	Source
	GNO int64
}

func (g GTID) String() string {
	b := g.UUID.appendTo(make([]byte, 0, 64))
	b = append(b, ':')
	if g.Tag != "" {
		b = append(append(b, g.Tag...), ':')
	}
	return string(strconv.AppendInt(b, g.GNO, 10))
}

// Parse reads one GTID.
func Parse(s string) (GTID, error) {
	set, err := ParseSet(s)
	if err != nil {
		return GTID{}, err
	}
	if set.Count() != 1 {
		return GTID{}, fmt.Errorf("parse %q: not one GTID: %w", display.Clip(s, maxQuoted), ErrMalformed)
	}
	for g := range set.All() {
		return g, nil
	}
	panic("gtid: a set of size 1 is empty")
}

// ValidTag reports whether s is a tag in its normal form: 1 to 32 lower-case
// letters, digits and underscores that do not begin with a digit.
func ValidTag(s string) bool {
	if s == "" || len(s) > MaxTag {
		return false
	}
	for i, c := range []byte(s) {
		letter := (c >= 'a' && c <= 'z') || c == '_'
		if !letter && (i == 0 || c < '0' || c > '9') {
			return false
		}
	}
	return true
}

// maxQuoted limits how many bytes of invalid input are quoted in an error message, because the
// input can come from a peer.
const maxQuoted = 80
