// Package consistency compares the data of all members at one log position and repairs followers
// that differ from the master. It implements the audit command.
//
// A check is one run over all tables, and consists of rounds. In each round, the master writes a
// list of chunks (key ranges; see Chunk) to the log. Every member takes a snapshot at that log
// position, and computes the checksums of those chunks. Judge compares them with the master's. A
// chunk that differs is compared a second time. If it still differs, the follower pauses
// replication and copies the differing rows from the master; see Repair.
//
// The check covers the stored columns of all InnoDB tables outside the system schemas, and their
// secondary indexes (see indexRule). It also covers the definitions of all schema objects, accounts
// and privileges. A table without a key suitable for chunking is one chunk.
//
// Each follower also verifies what a DDL or account statement has changed, soon after it has
// executed that statement; see changed_run.go.
//
// Each member runs one Checker, which accesses its node through the interfaces in Options.
//
// Invariants:
//
//   - The master is never repaired. If followers outvote the master (see Difference.Outvoted) and
//     no DDL is the cause, no member is repaired or rebuilt for that table until an operator has
//     decided.
//   - Before a repair changes a table, the member goes out of service and records that on disk. It
//     returns to service after a comparison of the whole table has found no difference.
//   - Before a repair commits, it saves a copy of the rows that it removes.
//   - A chunk selects the same rows on every member, regardless of server settings. If its checksum
//     cannot be computed, for example after DDL, the result is unknown and is not a difference.
//   - No metadata lock is held between two queries, and a query ends when a lock request for its
//     table is pending. A locked table is retried or reported, and never causes a rebuild.
//   - A repair is not written to the binary log, and changes no GTID set. A repair of rows is one
//     transaction, which commits only if the resulting rows match the master's. A repair of
//     definitions never drops a table that has rows.
package consistency

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

// The limits of a round.
const (
	ChunkRows = 2000     // approximate rows per chunk
	MaxChunks = 100      // chunks per round
	MaxRound  = 60 << 10 // bytes of an encoded round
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

// Cursor is a position in a scan of all tables. It points just after a given key of a table. A
// Cursor without a key points before the table's first row.
type Cursor struct {
	Table
	Key   []string         `json:"key,omitempty"` // names of the key columns whose values are in After
	After []table.KeyValue `json:"after,omitempty"`
	Large bool             `json:"large,omitempty"` // the next chunk is large; see Chunk
}

// Chunk is the unit of comparison, normally the rows in a key range of a table.
//
// If the field Rule is set, the chunk covers accounts, object definitions or secondary index
// entries instead of rows. For example, the rule "accounts/1" selects accounts and grants. Only
// members whose MySQL version equals the field Engine compare such a chunk. For accounts and
// definitions, the Key field is a placeholder; see noKey.
//
// Large is set if the table has too many rows for a normal chunk, but has no key by which to divide
// the rows. A large chunk is read by one query, in a separate round. It is never repaired, because
// the repair would pause replication for too long.
type Chunk struct {
	Table
	table.Range
	Rule   string `json:"rule,omitempty"`
	Engine string `json:"engine,omitempty"`
	Scope  Scope  `json:"scope,omitzero"` // only for the rules in changedSources
	// Checksum is the version of the row checksums.
	Checksum table.Checksum `json:"checksum,omitempty"`
}

// ofTable reports whether the chunk covers a table's rows or index entries, rather than accounts or
// object definitions.
func (p Chunk) ofTable() bool { return p.Rule == "" || p.Rule == indexRule }

func anyLarge(chunks []Chunk) bool {
	return slices.ContainsFunc(chunks, func(p Chunk) bool { return p.Large })
}

// String describes the chunk for display.
func (p Chunk) String() string {
	if p.Rule != "" {
		return p.Rule
	}
	return p.Range.String()
}

// Round describes one comparison of a list of chunks on all members. The master announces the
// comparison by writing the Round to the log, and each member reads the chunks as of that log
// position.
type Round struct {
	ID      string `json:"id"`    // random, chosen by the leader
	Pass    uint64 `json:"pass"`  // sequence number of the leader's check
	Confirm bool   `json:"check"` // the round is a second comparison of chunks that differed
	// Repair makes members copy the master's rows where their own rows differ.
	Repair bool `json:"repair,omitempty"`
	// Master is the member that wrote the round to the log. Its rows are authoritative.
	Master paxos.NodeID `json:"master,omitempty"`
	Chunks []Chunk      `json:"pieces"`
	// Executed is the GTID set of all transactions that precede this round in the log. If the set
	// is too large for the log entry, Executed is empty, and Digest identifies the set instead.
	Executed string    `json:"executed"`
	Digest   SetDigest `json:"digest,omitzero"`
	// Rate is the maximum number of rows per second that a member reads.
	Rate int `json:"rate"`
}

// Encode returns the round in its log format. It fails if the result exceeds MaxRound.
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

// encodeAt encodes the round for the log position that the given GTID set describes. It includes
// the whole set if the set fits, and otherwise only a digest of the set.
func (r *Round) encodeAt(executed *gtid.Set) ([]byte, error) {
	r.Executed = executed.String()
	if text, err := r.Encode(); err == nil {
		return text, nil
	}
	r.Executed, r.Digest = "", digestOf(executed)
	return r.Encode()
}

// DecodeRound decodes the output of Encode.
func DecodeRound(b []byte) (Round, error) {
	var r Round
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("decode round: %w", err)
	}
	if r.ID == "" || len(r.Chunks) > MaxChunks {
		return r, fmt.Errorf("decode round: id %q, %d chunks", r.ID, len(r.Chunks))
	}
	for _, p := range r.Chunks {
		for _, bound := range [][]table.KeyValue{p.After, p.Through} {
			if len(p.Key) > table.MaxKeyColumns || (bound != nil && len(bound) != len(p.Key)) {
				return r, fmt.Errorf("decode round: chunk of %v with a key of %d columns and a bound of %d", p.Table, len(p.Key), len(bound))
			}
		}
	}
	return r, nil
}

// Sum is one member's result for a chunk.
type Sum struct {
	Unknown string `json:"unknown,omitempty"` // why no checksum could be computed
	Missing bool   `json:"missing,omitempty"` // there is no such table
	Shape   uint32 `json:"shape"`             // checksum of the columns' names and types
	Rows    uint64 `json:"rows"`
	Xor     uint64 `json:"xor"` // XOR of the row checksums
	Add     string `json:"add"` // the sum of the rows' checksums
	// Computed is the checksum of the expressions of defaults and generated columns, prefixed with
	// the server version and the checksum method. It is empty if the table has no such expressions.
	Computed string `json:"computed,omitempty"`
	// Indexes is set for a chunk with indexRule.
	Indexes IndexSum `json:"indexes,omitzero"`
}

// same reports whether a member's checksums of a chunk match the master's. It ignores the field
// Computed unless both servers run the same MySQL version. It ignores the field Indexes unless both
// servers looked up the same keys in the secondary indexes.
func (s Sum) same(master Sum) bool {
	if s.Indexes.Searched != master.Indexes.Searched {
		s.Indexes, master.Indexes = IndexSum{}, IndexSum{}
	}
	if a, _, _ := strings.Cut(s.Computed, " "); a == "" || !strings.HasPrefix(master.Computed, a+" ") {
		s.Computed, master.Computed = "", ""
	}
	return s == master
}

// keyChanged is the value of Sum.Unknown if the table no longer has one of the key columns that
// bound the chunk.
const keyChanged = "its key has changed"

// Result is one member's answer to a Round: a Sum for each of the round's chunks.
//
// The master uses the field Named to find out which account or schema object differs. For
// Round.Chunks[i], Named[i] holds one checksum per account or object, sorted by name. Named is set
// only when chunks that differed are compared again (Round.Confirm), and only for chunks whose Rule
// is set. Lists are omitted once their total size exceeds maxNamesBytes.
type Result struct {
	Node  paxos.NodeID    `json:"node"`
	Sums  []Sum           `json:"sums"`
	Named map[int][]Named `json:"named,omitempty"`
	// Repaired is set only if the members were asked to repair the chunks. It holds the outcome for
	// each differing chunk, keyed by the chunk's index in Round.Chunks.
	Repaired map[int]Repaired `json:"repaired,omitempty"`
	// Kept is the path of the file in which the member saved the rows that its repairs overwrote.
	Kept string `json:"kept,omitempty"`
}

// Repaired is the outcome of repairing a chunk.
type Repaired struct {
	Rows uint64 `json:"rows,omitempty"` // number of rows that were copied from the master, or deleted because the master lacks them
	// Failed is why the chunk cannot be repaired. The member must then be rebuilt.
	Failed string `json:"failed,omitempty"`
	// Later is the reason why the repair must be retried later, such as a timeout.
	Later string `json:"later,omitempty"`
	// Large means that the chunk must be split before it can be repaired.
	Large bool `json:"large,omitempty"`
}
