package transport

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// These errors are the reasons why two nodes cannot connect. If Options.Admit returns an error that
// wraps one of them, both nodes report that reason.
var (
	// ErrWrongSecret means that the two nodes hold different cluster secrets.
	ErrWrongSecret = errors.New("different cluster secret")
	// ErrCertificateExpired means that a node's certificate is not currently valid, according to
	// the clock of the node that verifies it.
	ErrCertificateExpired = errors.New("certificate is not valid at this time")
	// ErrWrongNode means that a node other than the expected one listens at an address.
	ErrWrongNode = errors.New("unexpected node at this address")
	// ErrWrongCluster means that the other node belongs to another cluster.
	ErrWrongCluster = errors.New("different cluster")
	// ErrWrongLog means that a member now has a different log than when it joined the cluster. The
	// member has therefore lost its Paxos promises.
	ErrWrongLog = errors.New("log differs from the one that the member joined with")
	// ErrWrongKey means that a node proved that it knows the cluster secret, but did not use the
	// key that is registered for that member. The secret alone is not enough, because former
	// members also know it.
	ErrWrongKey = errors.New("key differs from the member's registered key")
	// ErrHistoryConflict means that the two nodes have chosen different values at one instance.
	ErrHistoryConflict = errors.New("the logs have different histories")
	// ErrDuplicateNode means that two running machines use one node id.
	ErrDuplicateNode = errors.New("node id used by two machines")
	// ErrNotMember means that the node is not a member of the cluster.
	ErrNotMember = errors.New("not a member")
	// ErrVersion means that the two nodes have no version of the protocol in common.
	ErrVersion = errors.New("incompatible protocol version")
	// ErrWrongRelease means that a node's release is too old for the cluster.
	ErrWrongRelease = errors.New("release is too old")
	// ErrSilent means that an open connection timed out without traffic.
	ErrSilent = errors.New("peer does not respond")
	// ErrRefused is any other refusal; the error text has the details.
	ErrRefused = errors.New("refused")
)

var (
	// ErrClosed means that the transport was closed.
	ErrClosed = errors.New("transport closed")
	// ErrUnknownPeer means that the node was not passed to SetPeers.
	ErrUnknownPeer = errors.New("unknown peer")
	// ErrNotConnected means that a call was never sent.
	ErrNotConnected = errors.New("not connected")
	// ErrConnectionLost means that the connection closed before the response to a call arrived. The
	// call may or may not have been executed.
	ErrConnectionLost = errors.New("connection lost, outcome unknown")
	// ErrBusy means that a queue is full or a limit is reached; nothing was sent.
	ErrBusy = errors.New("too many pending requests")
	// ErrTooLarge means that a payload is above its limit; nothing was sent.
	ErrTooLarge = errors.New("payload too large")
	// ErrMalformed means that a peer sent an invalid frame.
	ErrMalformed = errors.New("malformed frame")

	errCertificateRejected = errors.New("the peer does not accept this node's certificate")
	errReplaced            = errors.New("replaced by a newer connection")
	errRemoved             = errors.New("peer removed or its address changed")
	errNoLongerAdmitted    = errors.New("no longer admitted")
)

// reasons maps each reason name, as used on the wire and in status output, to its error.
var reasons = []struct {
	code string
	err  error
}{
	{problem.WrongSecret, ErrWrongSecret},
	{problem.CertificateExpired, ErrCertificateExpired},
	{"wrong_node", ErrWrongNode},
	{problem.WrongCluster, ErrWrongCluster},
	{problem.WrongLog, ErrWrongLog},
	{problem.WrongKey, ErrWrongKey},
	{problem.HistoryConflict, ErrHistoryConflict},
	{problem.DuplicateNode, ErrDuplicateNode},
	{problem.WrongRelease, ErrWrongRelease},
	{"not_member", ErrNotMember},
	{"version", ErrVersion},
	{"malformed", ErrMalformed},
	{"busy", ErrBusy},
	{"silent", ErrSilent},
	{"refused", ErrRefused},
}

// Reason returns the short stable name of an error of this package, for status output. It returns
// "unreachable" for other errors, and "" for nil.
func Reason(err error) string {
	if err == nil {
		return ""
	}
	for _, r := range reasons {
		if errors.Is(err, r.err) {
			return r.code
		}
	}
	return problem.Unreachable
}

// RefusedError reports that the other node refused a connection. It wraps the error of this package
// that corresponds to its Code field.
type RefusedError struct {
	By   paxos.NodeID // the node that refused; 0 if unknown
	Code string
	Text string
}

// Error implements error.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("refused by node %d: %s", e.By, e.Text)
}

// Unwrap returns the error of this package that corresponds to e.Code.
func (e *RefusedError) Unwrap() error {
	for _, r := range reasons {
		if r.code == e.Code {
			return r.err
		}
	}
	return ErrRefused
}

// CallError is the error that a call's handler returned on the remote node.
type CallError struct {
	Peer   paxos.NodeID
	Method string
	Text   string
}

// Error implements error.
func (e *CallError) Error() string {
	return fmt.Sprintf("call %s on node %d: %s", e.Method, e.Peer, e.Text)
}

// UnknownMethod begins the text of a CallError for a method without a handler, in all releases.
const UnknownMethod = "no such method"

// explain converts a handshake error into an error that states the cause and the remedy. It returns
// other errors unchanged.
func explain(err error) error {
	var unknown x509.UnknownAuthorityError
	var host x509.HostnameError
	var invalid x509.CertificateInvalidError
	var op *net.OpError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &unknown):
		theirs := "unknown"
		if unknown.Cert != nil {
			theirs = unknown.Cert.Issuer.CommonName
		}
		return fmt.Errorf("verify peer: its certificate was issued by %q (use the same secret file on all nodes): %w", theirs, ErrWrongSecret)
	case errors.As(err, &host):
		theirs := "unknown"
		if host.Certificate != nil {
			theirs = host.Certificate.Subject.CommonName
		}
		return fmt.Errorf("verify peer: the certificate belongs to %q (check the addresses of the members): %w", theirs, ErrWrongNode)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Errorf("verify peer: %s (check the clocks of both machines; nodes renew their certificates automatically): %w",
			validity(invalid), ErrCertificateExpired)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("handshake timed out: %w", ErrSilent)
	case errors.As(err, &op) && op.Op == "remote error" && strings.Contains(err.Error(), "expired certificate"):
		return fmt.Errorf("handshake: this node's certificate is not valid according to the peer's clock (check the clocks of both machines): %w",
			ErrCertificateExpired)
	case errors.As(err, &op) && op.Op == "remote error" && strings.Contains(err.Error(), "certificate"):
		return fmt.Errorf("handshake: %w (compare the secret files, the clocks, and the node id expected at this address): %w",
			errCertificateRejected, ErrWrongSecret)
	}
	return err
}

// validity describes the validity period of a certificate and the local time.
func validity(e x509.CertificateInvalidError) string {
	if e.Cert == nil {
		return "its certificate is not valid now"
	}
	form := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	return fmt.Sprintf("the certificate of %q is valid from %s to %s, but the local time is %s",
		e.Cert.Subject.CommonName, form(e.Cert.NotBefore), form(e.Cert.NotAfter), form(time.Now()))
}
