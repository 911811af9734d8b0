package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// stats counts the traffic between this node and one peer since startup.
type stats struct {
	bytesOut, messagesOut atomic.Uint64
	bytesIn, messagesIn   atomic.Uint64
	droppedFull           atomic.Uint64
	droppedDown           atomic.Uint64
	droppedFalse          atomic.Uint64
	rtt                   atomic.Int64 // round-trip time of the last ping, in nanoseconds
}

// PeerStatus describes the connections with one other node.
type PeerStatus struct {
	ID   paxos.NodeID `json:"id"`
	Addr string       `json:"addr,omitempty"` // empty if the node connected but was not passed to SetPeers
	// Connected is true if this node can send to the peer. Since is when Connected last changed.
	Connected bool      `json:"connected"`
	Since     time.Time `json:"since,omitzero"`
	// IP is the address at which this process last authenticated the peer. It is empty if another
	// machine has since responded there, or if the peer has restarted at another address. Indirect
	// is true if the name server's answer for the host in Addr did not contain the address.
	IP       string `json:"ip,omitempty"`
	Indirect bool   `json:"indirect,omitempty"`
	// Accepted is true if the peer can send to this node. AcceptedSince is when the peer's
	// connection was admitted.
	Accepted      bool      `json:"accepted"`
	AcceptedSince time.Time `json:"accepted_since,omitzero"`
	AcceptedIP    string    `json:"accepted_ip,omitempty"` // the source address of that connection
	acceptedBoot  string
	// Reason is a short, stable name for LastError; see the function Reason. Reason and LastError
	// are kept after the peer reconnects. LastErrorAt is when the error occurred.
	Reason      string    `json:"reason,omitempty"`
	LastError   string    `json:"last_error,omitempty"`
	LastErrorAt time.Time `json:"last_error_at,omitzero"`
	// RTT is the round-trip time of the last ping, or 0 if there was none.
	RTT time.Duration `json:"rtt_ns"`

	BytesOut    uint64 `json:"bytes_out"` // bytes sent in the frames of messages and announcements
	MessagesOut uint64 `json:"messages_out"`
	BytesIn     uint64 `json:"bytes_in"`
	MessagesIn  uint64 `json:"messages_in"`
	// DroppedFull counts messages dropped because the queue was full. DroppedDown counts messages
	// dropped because there was no connection. DroppedInvalid counts received messages that had the
	// wrong sender or receiver, or an unknown kind.
	DroppedFull    uint64 `json:"dropped_full"`
	DroppedDown    uint64 `json:"dropped_down"`
	DroppedInvalid uint64 `json:"dropped_false"`
}

func (s *stats) fill(p *PeerStatus) {
	p.RTT = time.Duration(s.rtt.Load())
	p.BytesOut, p.MessagesOut = s.bytesOut.Load(), s.messagesOut.Load()
	p.BytesIn, p.MessagesIn = s.bytesIn.Load(), s.messagesIn.Load()
	p.DroppedFull, p.DroppedDown = s.droppedFull.Load(), s.droppedDown.Load()
	p.DroppedInvalid = s.droppedFalse.Load()
}

// Refusal describes connections that this node refused, or that closed before the peer was
// identified. Connections with the same remote address, node and reason share one Refusal.
type Refusal struct {
	First  time.Time    `json:"first"`
	Last   time.Time    `json:"last"`
	Count  uint64       `json:"count"`
	Remote string       `json:"remote"`         // address without port
	Node   paxos.NodeID `json:"node,omitempty"` // 0 if it is not known
	Reason string       `json:"reason"`
	Error  string       `json:"error"` // the error of the most recent of these connections
	// Ambiguous is set if the peer has rejected this node's certificate without saying why, so that
	// Reason is only the most likely cause.
	Ambiguous bool `json:"ambiguous,omitempty"`
}

// Status is a snapshot of the transport's state.
type Status struct {
	Peers   []PeerStatus `json:"peers"`             // ascending by id
	Refused []Refusal    `json:"refused,omitempty"` // newest last
}

// keepRefusals limits the list of refusals; the oldest is dropped.
const keepRefusals = 16

type refusals struct {
	mu   sync.Mutex
	list []Refusal
}

// add counts a refusal, and reports whether it is the first with this address, node and reason.
func (r *refusals) add(n Refusal) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.list {
		o := r.list[i]
		if o.Remote == n.Remote && o.Node == n.Node && o.Reason == n.Reason {
			o.Last = n.Last
			o.Count = o.Count + 1
			o.Error, o.Ambiguous = n.Error, n.Ambiguous
			r.list = append(append(r.list[:i], r.list[i+1:]...), o)
			return false
		}
	}
	if len(r.list) == keepRefusals {
		r.list = append(r.list[:0], r.list[1:]...)
	}
	n.First, n.Count = n.Last, 1
	r.list = append(r.list, n)
	return true
}

func (r *refusals) snapshot() []Refusal {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]Refusal(nil), r.list...)
}
