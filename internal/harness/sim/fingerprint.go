package sim

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// Fingerprint runs the schedule of a seed and returns a hash of all messages that the nodes sent,
// all records that they wrote and all output that they reported, with timestamps. A refactoring
// that preserves behavior leaves the fingerprints of all seeds unchanged.
func Fingerprint(seed uint64) (sum [sha256.Size]byte, v *Violation) {
	w := newWorld(seed, false)
	w.print = fingerprint{hash: sha256.New()}
	_, v = run(w)
	return [sha256.Size]byte(w.print.hash.Sum(nil)), v
}

// fingerprint hashes the actions of the nodes in a schedule. Hashing is disabled while the hash
// field is nil.
type fingerprint struct {
	hash hash.Hash
	buf  []byte
}

func (f *fingerprint) sent(at simTime, m *paxos.Message) {
	if f.hash == nil {
		return
	}
	f.buf = binary.LittleEndian.AppendUint64(f.buf[:0], uint64(at))
	f.buf = m.AppendTo(f.buf)
	f.hash.Write(f.buf)
}

func (f *fingerprint) written(at simTime, n *node, recs []wal.Record) {
	if f.hash == nil {
		return
	}
	f.buf = binary.LittleEndian.AppendUint64(f.buf[:0], uint64(at))
	f.buf = binary.LittleEndian.AppendUint64(f.buf, uint64(n.id))
	for i := range recs {
		r := &recs[i]
		f.buf = append(f.buf, byte(r.Kind), r.Key)
		f.buf = binary.LittleEndian.AppendUint64(f.buf, r.Index)
		f.buf = binary.LittleEndian.AppendUint64(f.buf, uint64(len(r.Head)+len(r.Payload)))
		f.buf = append(append(f.buf, r.Head...), r.Payload...)
	}
	f.hash.Write(f.buf)
}

func (f *fingerprint) reported(at simTime, n *node, out *replica.Output) {
	if f.hash == nil {
		return
	}
	f.buf = f.buf[:0]
	ready := uint64(0)
	if out.Leadership.Ready {
		ready = 1
	}
	l := out.Leadership
	for _, x := range [...]uint64{
		uint64(at), uint64(n.id), uint64(l.Leader), l.Term.Round, uint64(l.Term.Node), ready, uint64(out.Lease),
		uint64(len(out.Chosen)), uint64(len(out.Answers)), uint64(len(out.Repaired)), uint64(len(out.Reads)),
	} {
		f.buf = binary.LittleEndian.AppendUint64(f.buf, x)
	}
	for _, r := range out.Reads {
		f.buf = binary.LittleEndian.AppendUint64(f.buf, r.Token)
		f.buf = binary.LittleEndian.AppendUint64(f.buf, uint64(r.Instance))
	}
	f.hash.Write(f.buf)
}
