package api

import "github.com/phxsql/phxsql/paxos"

// EncryptionPreview says what the conversion of the master's plain tables would need, and what would stop working.
type EncryptionPreview struct {
	// TableCount and Bytes cover all plain tables. Tables lists the largest MaxPlainTables, the largest first.
	TableCount int            `json:"table_count"`
	Bytes      int64          `json:"bytes"`
	Tables     []PreviewTable `json:"tables"`
	// Space lists the members that store tables. Each needs space for the copy of one table at a time.
	Space []MemberSpace `json:"space"`
	// Losses lists what works now, and would not work with encrypted tables.
	Losses []EncryptionLoss `json:"losses"`
	// Readers names the replicas and other readers of the binary log. The cluster cannot tell whether they have a keyring.
	Readers []string `json:"readers"`
	// Incomplete describes what could not be examined.
	Incomplete []string `json:"incomplete,omitempty"`
}

// PreviewTable is a plain table in an EncryptionPreview.
type PreviewTable struct {
	PlainTable
	// Computed is set if the table has computed values. Its conversion compares them, and is refused if one would change.
	Computed bool `json:"computed,omitempty"`
	// Obstacle says why the conversion would be refused now.
	Obstacle string `json:"obstacle,omitempty"`
}

// MemberSpace is the disk space that a member has for the copy of a table.
type MemberSpace struct {
	ID   paxos.NodeID `json:"id"`
	Name string       `json:"name"`
	// Available is the free space without health.min_free. It is absent if the member has not reported its space.
	Available *int64 `json:"available_bytes,omitempty"`
}

// EncryptionLoss is one thing that would stop working.
type EncryptionLoss struct {
	// Object is a table, a stored program or a statement, such as "procedure shop.stage".
	Object string `json:"object"`
	Reason string `json:"reason"`
}
