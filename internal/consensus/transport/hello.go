package transport

import (
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"

	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/paxos"
)

// Version is the version of the protocol that follows the first frames.
const Version = 1

// Hello is the first message on a connection, in which a node identifies itself.
type Hello struct {
	// Version is the protocol version; the transport fills it in.
	Version int `json:"version"`
	// Release is the number of the sender's release; the transport fills it in.
	Release release.Number `json:"release,omitempty"`
	// Cluster is the cluster's identity; empty if the node has not joined a cluster yet.
	Cluster string `json:"cluster,omitempty"`
	// Node is the sender; the transport fills it in and checks it against the
	// certificate.
	Node paxos.NodeID `json:"node"`
	// Log is the identity of the sender's log.
	Log string `json:"log,omitempty"`
	// Peer is the address at which the sender asks other nodes to reach it. Moves counts how often
	// that address has changed.
	Peer  string `json:"peer,omitempty"`
	Moves uint64 `json:"moves,omitempty"`
	// Boot is a random ID generated when the transport is created, which distinguishes two
	// processes with the same node ID. The transport fills it in.
	Boot string `json:"boot"`
	// Unconfirmed is set until another node has connected to the sender; see Transport.RequireConfirmation. The
	// transport fills it in.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// TLS is the state of the connection on which the sender authenticated, or nil without TLS. The
	// transport fills it in.
	TLS *tls.ConnectionState `json:"-"`
}

// refusal is the payload of a refuse frame.
type refusal struct {
	Code string `json:"code"`
	Text string `json:"text"`
}

// newBoot generates a random process ID for Hello.Boot.
func newBoot() string { return rand.Text() }

func appendHello(b []byte, kind frameKind, h Hello) ([]byte, error) {
	p, err := json.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("encode hello: %w", err)
	}
	if len(p) > maxHello {
		return nil, fmt.Errorf("encode hello: %d bytes, limit %d: %w", len(p), maxHello, ErrTooLarge)
	}
	return appendFrame(b, kind, p), nil
}

func appendRefusal(b []byte, err error) []byte {
	r := refusal{Code: Reason(err), Text: err.Error()}
	if r.Code == problem.Unreachable {
		r.Code = "refused"
	}
	if len(r.Text) > maxHello/8 { // truncate the text with a wide margin, because JSON escaping may expand one byte to six
		r.Text = r.Text[:maxHello/8]
	}
	p, merr := json.Marshal(r)
	if merr != nil {
		panic(fmt.Sprintf("transport: encode refusal: %v", merr)) // encoding two strings cannot fail
	}
	return appendFrame(b, frameRefuse, p)
}

// parseHello decodes the first frame from the other node and returns its Hello. If the frame is a
// refusal, parseHello returns the refusal as an error.
func parseHello(f frame, want frameKind) (Hello, error) {
	if f.kind == frameRefuse {
		return Hello{}, parseRefusal(f.payload, 0)
	}
	if f.kind != want {
		return Hello{}, fmt.Errorf("read hello: frame of kind %d: %w", f.kind, ErrMalformed)
	}
	var h Hello
	if err := json.Unmarshal(f.payload, &h); err != nil {
		return Hello{}, fmt.Errorf("read hello: %w: %w", err, ErrMalformed)
	}
	if h.Version != Version {
		return Hello{}, fmt.Errorf("read hello: the peer uses protocol version %d, but this node uses %d (run the same release on all nodes): %w",
			h.Version, Version, ErrVersion)
	}
	return h, nil
}

func parseRefusal(b []byte, by paxos.NodeID) error {
	var r refusal
	if err := json.Unmarshal(b, &r); err != nil {
		return fmt.Errorf("read refusal: %w: %w", err, ErrMalformed)
	}
	return &RefusedError{By: by, Code: r.Code, Text: r.Text}
}
