package replica

import (
	"encoding/binary"
	"fmt"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// The guard detects lost state and diverged logs. The reports that it sends and the records that it
// stores are sequences of unsigned varints. A list begins with its length. A later release may
// append fields, which this release ignores.
//
//	mark:    recovered, start, start ID, promised round, promised node, last
//	history: from, through, sum, tail, after no-op, list of (instance, sum)
//	report:  challenge, echo, asks, token, conflict, sender's mark, receiver's mark, history
//	record:  lost by, recovered, start, list of start IDs, history, list of (member, mark, conflict)

// report is the payload of a paxos.MsgHistory. The guards of two members exchange reports to detect
// lost state and diverged logs.
type report struct {
	challenge, echo  uint64
	asks             bool   // the sender waits for an answer
	token            uint64 // nonzero while the sender abstains from voting
	conflict         paxos.Instance
	sender, receiver mark
	history          history
}

// ownRecord is what a member saves about itself.
type ownRecord struct {
	lostBy    paxos.NodeID
	recovered paxos.Instance
	start     uint64
	startIDs  []uint64 // IDs of the latest starts, oldest first
	history   history
}

// guardRecord is the guard's persistent state, stored in the log under the key stateGuard.
type guardRecord struct {
	ownRecord
	peers []peerRecord
}

// codec either encodes or decodes fields, so that one function can define a layout for both
// directions.
type codec struct {
	b        []byte
	decoding bool
	bad      bool
}

func number[T ~uint64](c *codec, fields ...*T) {
	for _, f := range fields {
		if !c.decoding {
			c.b = binary.AppendUvarint(c.b, uint64(*f))
			continue
		}
		v, n := binary.Uvarint(c.b)
		if n <= 0 {
			c.bad = true
			return
		}
		*f, c.b = T(v), c.b[n:]
	}
}

func (c *codec) flag(f *bool) {
	var v uint64
	if *f {
		v = 1
	}
	number(c, &v)
	*f = v != 0
}

// list encodes or decodes a list as its length followed by its elements. When decoding, the length
// must not exceed the number of remaining bytes.
func list[E any](c *codec, s *[]E, element func(*E)) {
	n := uint64(len(*s))
	number(c, &n)
	if c.decoding {
		if c.bad = c.bad || n > uint64(min(len(c.b), maxListed)); c.bad {
			return
		}
		*s = make([]E, n)
	}
	for i := range *s {
		element(&(*s)[i])
	}
}

// maxListed is the maximum number of elements in a list. A longer list is malformed.
const maxListed = 1024

func (c *codec) mark(m *mark) {
	number(c, &m.recovered)
	number(c, &m.start, &m.startID, &m.promised.Round)
	number(c, &m.promised.Node)
	number(c, &m.last)
}

func (c *codec) history(h *history) {
	number(c, &h.from, &h.through)
	number(c, &h.sum, &h.tail)
	c.flag(&h.afterNoop)
	list(c, &h.checkpoints, func(p *checkpoint) {
		number(c, &p.instance)
		number(c, &p.sum)
	})
}

func (c *codec) err(what string) error {
	if c.bad {
		return fmt.Errorf("decode %s: %w", what, paxos.ErrMalformed)
	}
	return nil
}

func (r *report) code(c *codec) *codec {
	number(c, &r.challenge, &r.echo)
	c.flag(&r.asks)
	number(c, &r.token)
	number(c, &r.conflict)
	c.mark(&r.sender)
	c.mark(&r.receiver)
	c.history(&r.history)
	return c
}

func (r *report) encode() []byte { return r.code(&codec{b: make([]byte, 0, 256)}).b }

func (r *report) decode(b []byte) error { return r.code(&codec{b: b, decoding: true}).err("report") }

func (r *guardRecord) code(c *codec) *codec {
	number(c, &r.lostBy)
	number(c, &r.recovered)
	number(c, &r.start)
	list(c, &r.startIDs, func(id *uint64) { number(c, id) })
	c.history(&r.history)
	list(c, &r.peers, func(p *peerRecord) {
		number(c, &p.id)
		c.mark(&p.mark)
		number(c, &p.conflict)
	})
	return c
}

func (r *guardRecord) record(group wal.Group) wal.Record {
	return wal.Record{Group: group, Kind: wal.KindState, Key: stateGuard, Payload: r.code(&codec{b: make([]byte, 0, 256)}).b}
}

func (r *guardRecord) decode(b []byte) error {
	return r.code(&codec{b: b, decoding: true}).err("marks of members")
}
