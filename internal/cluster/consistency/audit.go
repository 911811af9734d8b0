// Package consistency compares the data of all members at one log position and repairs followers
// that differ from the master. It implements the audit command.
//
// A pass covers all tables in rounds. For each round, the master writes a Round notice to the log.
// Every member takes a snapshot at that position and computes the checksums of the listed table
// chunks (Piece). Judge compares them with the master's. A chunk that differs twice is repaired in
// a separate round, in which the follower pauses replication and copies only the differing rows;
// see Repair.
//
// The check covers the stored columns of all base tables outside the system schemas, their secondary
// indexes (see indexRule), the definitions of all schema objects, accounts and privileges. A table
// without a key suitable for chunking is one chunk.
//
// Each member runs one Auditor, which accesses its node through the interfaces in Options.
//
// Invariants:
//
//   - The master is never repaired. If followers agree against it and no DDL explains that, no
//     member is repaired or rebuilt for that table until an operator has decided.
//   - A member is out of service, durably, before a repair changes one of its tables. It returns
//     after a comparison of the whole table in which nothing differed.
//   - A repair stores the rows that it removes before it commits.
//   - A chunk selects the same rows on every member, regardless of server settings. If its checksum
//     cannot be computed, for example after DDL, the result is unknown and is not a difference.
//   - No metadata lock is held between two queries, and a query ends when a lock request for its
//     table is pending. A locked table is retried or reported, and never causes a rebuild.
//   - A round uses the newest checksum version that all its participants support.
//   - A repair is one local transaction that is not written to the binary log and changes no GTID
//     set. It commits only if the resulting rows match the master's.
package consistency

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

// The limits of a round.
const (
	PieceRows = 2000     // rows of a piece, about
	WholeRows = 500_000  // of a chunk that can be repaired; see Piece.Large
	MaxPieces = 100      // of a round
	MaxRound  = 60 << 10 // bytes of an encoded round
	maxKey    = 8        // columns of a key
	maxValue  = 1 << 10  // bytes of a value of a key
)

// Table names a table.
type Table struct {
	Schema string `json:"schema"`
	Name   string `json:"name"`
}

func (t Table) String() string { return t.Schema + "." + t.Name }

// Compare orders tables.
func (t Table) Compare(o Table) int {
	return cmp.Or(cmp.Compare(t.Schema, o.Schema), cmp.Compare(t.Name, o.Name))
}

// Value is the value of a key column. At most one of Int, Text and Raw is set.
type Value struct {
	Int  *string `json:"int,omitempty"`  // decimal; of 64 bits, signed or not
	Text *string `json:"text,omitempty"` // of characters, times and decimals
	Raw  []byte  `json:"raw,omitempty"`
	// Descending means that chunks follow the column in descending order, as its index does.
	Descending bool `json:"descending,omitempty"`
}

// Cursor is a place in the order of all rows: behind a key of a table, or, without one,
// before its first row.
type Cursor struct {
	Table
	Key   []string `json:"key,omitempty"` // the columns of After, in order
	After []Value  `json:"after,omitempty"`
	Large bool     `json:"large,omitempty"` // so is the next chunk; see Piece
}

func descends(key []Value) bool {
	return slices.ContainsFunc(key, func(v Value) bool { return v.Descending })
}

// Piece is a part of a table: the rows whose key is above After and not above
// Through. Where they are nil the piece has no bound. A piece without Key is the
// whole table. A piece with a Rule is what the rule chooses of the table, on a server
// of the version Engine; its Key is none that a table could have, except with indexRule.
type Piece struct {
	Table
	Key     []string `json:"key,omitempty"` // the columns, in the order of the key
	After   []Value  `json:"after,omitempty"`
	Through []Value  `json:"through,omitempty"`
	Rule    string   `json:"rule,omitempty"`
	Engine  string   `json:"engine,omitempty"`
	// Checksum is the version of the row checksums. Older releases neither send nor read it.
	Checksum table.Checksum `json:"checksum,omitempty"`
	// Secondary means that Key is a unique index other than the primary key.
	Secondary bool `json:"secondary,omitempty"`
	// Large marks a chunk of more than WholeRows rows that cannot be divided. It is read by one query
	// in a round of its own, and is never repaired, which would pause replication for too long.
	Large bool `json:"large,omitempty"`
}

// extended reports whether the chunk uses fields or rules that earlier releases misread. Only members that
// have announced support take part in a round with such a chunk.
func (p Piece) extended() bool {
	return p.Rule == indexRule || p.Rule == objectRule || p.Secondary || p.Large || descends(p.After) || descends(p.Through)
}

// ofTable reports whether the chunk consists of rows or index entries of its table.
func (p Piece) ofTable() bool { return p.Rule == "" || p.Rule == indexRule }

func anyLarge(pieces []Piece) bool {
	return slices.ContainsFunc(pieces, func(p Piece) bool { return p.Large })
}

// String names the piece for people.
func (p Piece) String() string {
	if p.Rule != "" {
		return p.Rule
	}
	if len(p.Key) == 0 || p.After == nil && p.Through == nil {
		return "all rows"
	}
	if p.After == nil {
		return fmt.Sprintf("%v from the start through %s", p.Key, text(p.Through))
	}
	return fmt.Sprintf("%v after %s through %s", p.Key, text(p.After), text(p.Through))
}

func text(key []Value) string {
	if key == nil {
		return "the end"
	}
	out := ""
	for i, v := range key {
		if i > 0 {
			out += ","
		}
		switch {
		case v.Int != nil:
			out += *v.Int
		case v.Text != nil:
			out += strconv.Quote(*v.Text)
		default:
			out += fmt.Sprintf("0x%x", v.Raw)
		}
	}
	return out
}

// Round is what a notice of the log says.
type Round struct {
	ID    string `json:"id"`    // drawn by the leader
	Pass  uint64 `json:"pass"`  // counts the leader's passes
	Check bool   `json:"check"` // it looks again at what differed
	// Repair has members take the master's rows where theirs differ. A member whose release
	// knows no repairs sums the pieces up.
	Repair bool `json:"repair,omitempty"`
	// Master is the member that has put the round into the log, and whose rows count.
	Master paxos.NodeID `json:"master,omitempty"`
	Pieces []Piece      `json:"pieces"`
	// Executed is the set of all transactions before the place of the notice.
	Executed string `json:"executed"`
	// Rate is how many rows a member reads in a second, at most.
	Rate int `json:"rate"`
}

// Encode returns the round as it stands in the log; an error says that it is too large.
func (r *Round) Encode() ([]byte, error) {
	b, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode round: %w", err)
	}
	if len(b) > MaxRound {
		return nil, fmt.Errorf("encode round: %d bytes, the limit is %d", len(b), MaxRound)
	}
	return b, nil
}

// DecodeRound reads what Encode wrote.
func DecodeRound(b []byte) (Round, error) {
	var r Round
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("decode round: %w", err)
	}
	if r.ID == "" || len(r.Pieces) > MaxPieces {
		return r, fmt.Errorf("decode round: id %q, %d pieces", r.ID, len(r.Pieces))
	}
	for _, p := range r.Pieces {
		for _, bound := range [][]Value{p.After, p.Through} {
			if len(p.Key) > maxKey || bound != nil && len(bound) != len(p.Key) {
				return r, fmt.Errorf("decode round: piece of %v with a key of %d columns and a bound of %d", p.Table, len(p.Key), len(bound))
			}
		}
	}
	return r, nil
}

// Sum is one member's result for a chunk.
type Sum struct {
	Unknown string `json:"unknown,omitempty"` // why it cannot be told
	Missing bool   `json:"missing,omitempty"` // there is no such table
	Shape   uint32 `json:"shape"`             // checksum of the columns' names and types
	Rows    uint64 `json:"rows"`
	Xor     uint64 `json:"xor"` // of the rows' checksums
	Add     string `json:"add"` // the sum of the rows' checksums
	// Computed is the checksum of the expressions of defaults and generated columns, behind
	// the server's version and the method; empty: there are none, or the member's release does not say it.
	Computed string `json:"computed,omitempty"`
	// Indexes is set for a chunk with indexRule.
	Indexes IndexSum `json:"indexes,omitzero"`
}

// same reports whether a sum is the master's. Expressions are compared between servers of
// one version only, and indexes only if they were searched for the same rows.
func (s Sum) same(master Sum) bool {
	if s.Indexes.Searched != master.Indexes.Searched {
		s.Indexes, master.Indexes = IndexSum{}, IndexSum{}
	}
	if a, _, _ := strings.Cut(s.Computed, " "); a == "" || !strings.HasPrefix(master.Computed, a+" ") {
		s.Computed, master.Computed = "", ""
	}
	return s == master
}

// keyChanged is why a piece of rows is unknown whose key the table has not got.
const keyChanged = "its key has changed"

// Why says for people why the sum of a piece is unknown; empty: it is known.
func (s Sum) Why(p Piece) string {
	if p.Rule != "" && p.Rule != indexRule && s.Unknown == keyChanged || strings.HasPrefix(s.Unknown, unknownRule) {
		return "its release of phxsql does not compare that"
	}
	return s.Unknown
}

// Result is what one member says of a round: a sum for each piece. In a round that
// checks, Named has the checksums of what a piece with a rule consists of, by the piece's
// place in the round, sorted by name; too many are left out.
type Result struct {
	Node  paxos.NodeID    `json:"node"`
	Sums  []Sum           `json:"sums"`
	Named map[int][]Named `json:"named,omitempty"`
	// Repaired tells, in a round that repairs, what became of pieces that differed, by
	// their place in the round.
	Repaired map[int]Repaired `json:"repaired,omitempty"`
	// Kept is the member's file with the rows that its repairs have overwritten.
	Kept string `json:"kept,omitempty"`
}

// Repaired is what became of a piece whose rows were not the master's.
type Repaired struct {
	Rows uint64 `json:"rows,omitempty"` // taken from the master, or removed because it has none
	// Failed is why the member cannot take the master's rows; it needs other data.
	Failed string `json:"failed,omitempty"`
	// Later is why it can only be tried again, as when there was no time left.
	Later string `json:"later,omitempty"`
	// Large says that it will be possible only in smaller pieces.
	Large bool `json:"large,omitempty"`
}
