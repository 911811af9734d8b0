package api

import (
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// Describer converts entries of the replicated log to readable form. It also marks void entries,
// which have no effect because a deposed master wrote them. For example, an entry of epoch 1 is
// void if it follows the entry that begins epoch 2. A Describer must therefore receive the entries
// in order and without gaps. The zero Describer has seen no epoch yet.
type Describer struct {
	epoch uint64
	begun bool // the start of an epoch has been seen
}

// Describe returns the readable form of an entry. If the entry's data cannot be decoded, the result
// says so. Describe never fails, because log dumps are used to diagnose damage.
func (d *Describer) Describe(e paxos.Entry) LogEntry {
	le := LogEntry{Instance: e.Instance, Ballot: e.Ballot.String(), Kind: e.Kind.String(), Bytes: len(e.Data)}
	switch e.Kind {
	case paxos.Membership:
		le.Detail = describeMembers(e.Data)
	case paxos.Normal:
		d.value(&le, e.Data)
	}
	return le
}

func (d *Describer) value(le *LogEntry, data []byte) {
	v, err := entry.Decode(data)
	if err != nil {
		le.Kind, le.Detail = "unreadable", err.Error()
		return
	}
	le.Kind = v.Kind.String()
	le.Epoch = v.Epoch
	le.Node = paxos.NodeID(v.Node)
	le.Last = v.Last
	if v.Kind.Notice() || v.Kind == entry.Settings {
		le.Detail = display.Prefix(string(v.Events), maxQuoted)
		return
	}
	if v.Kind == entry.Epoch {
		d.epoch, d.begun = v.Epoch, true
		le.ServerUUID = v.ServerUUID.String()
		return
	}
	if d.begun {
		void := v.Epoch != d.epoch
		le.Void = &void
	}
	rest := v.Events
	for _, t := range v.Txns {
		lt := LogTxn{GTID: t.GTID.String(), Bytes: int(t.Size)}
		if v.Offset == 0 { // the value holds the start of the transaction, not a later chunk
			lt.Committed, _ = binlog.CommitTime(rest) // zero if the events do not record it
			rest = rest[min(t.Size, uint64(len(rest))):]
		}
		le.Transactions = append(le.Transactions, lt)
	}
	if v.Kind == entry.Chunk {
		le.Detail = fmt.Sprintf("bytes %d to %d", v.Offset, v.Offset+uint64(len(v.Events)))
	}
}

func describeMembers(data []byte) string {
	ms, err := paxos.DecodeMembers(data)
	if err != nil {
		return err.Error()
	}
	parts := []string{"cluster " + ms.Cluster}
	for _, m := range ms.List {
		parts = append(parts, fmt.Sprintf("%d=%s", m.ID, m.Addr))
	}
	return strings.Join(parts, " ")
}
