package pki

import (
	"crypto/tls"
	"errors"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Policy restricts the TLS connections of clients. It never applies to the connections between members.
type Policy struct {
	// Lowest and Highest are the allowed versions. Zero means 1.2 for Lowest, and no limit for Highest.
	Lowest, Highest uint16
	// Ciphers are the cipher suites of TLS 1.2; nil means those of MySQL. Package tls cannot restrict those of TLS 1.3.
	Ciphers []uint16
	// ResumeFor is how long a client can resume a session. Zero disables resumption.
	ResumeFor time.Duration
}

// DefaultPolicy returns the defaults of MySQL.
func DefaultPolicy() Policy { return Policy{ResumeFor: 5 * time.Minute} }

func (y Policy) ciphers() []uint16 {
	if y.Ciphers == nil {
		return defaultCiphers
	}
	return y.Ciphers
}

// NeedsRSA reports whether the policy allows no handshake with an ECDSA certificate.
func (y Policy) NeedsRSA() bool {
	return y.needsRSA(&tls.ClientHelloInfo{SupportedVersions: []uint16{tls.VersionTLS13}, CipherSuites: y.ciphers()})
}

func (y Policy) needsRSA(hello *tls.ClientHelloInfo) bool {
	if y.Highest != tls.VersionTLS12 && slices.Contains(hello.SupportedVersions, tls.VersionTLS13) {
		return false
	}
	shares := func(kind string) bool {
		return slices.ContainsFunc(y.ciphers(), func(id uint16) bool {
			return slices.Contains(hello.CipherSuites, id) && strings.Contains(tls.CipherSuiteName(id), kind)
		})
	}
	return !shares("_ECDSA_") && shares("_RSA_")
}

// SetPolicy changes the policy for new connections. After a change, no earlier session can be resumed.
func (p *Ports) SetPolicy(y Policy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.toClients == nil || !reflect.DeepEqual(y, p.policy) {
		p.policy = y
		p.toClients, p.toMembers = p.serverConfig(y, false), p.memberConfig(y)
	}
}

// Config returns the current server TLS configuration of a client port. If forwarded is true, the
// configuration is for an authenticated member that forwards a client; otherwise it is for direct
// clients. A client's certificate is verified again on resumption.
func (p *Ports) Config(forwarded bool) *tls.Config {
	p.mu.Lock()
	defer p.mu.Unlock()
	if forwarded {
		return p.toMembers
	}
	return p.toClients
}

// memberConfig accepts only connections made with ToMember. The handshake of a client that a member
// merely relays is refused, because that member could not remove this node's messages from the stream.
func (p *Ports) memberConfig(y Policy) *tls.Config {
	c := p.serverConfig(Policy{Lowest: tls.VersionTLS13, ResumeFor: y.ResumeFor}, true)
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if hello.ServerName != innerName {
			return nil, errors.New("the forwarding member has not terminated its client's TLS")
		}
		return nil, nil
	}
	return c
}

func (p *Ports) serverConfig(y Policy, forwarded bool) *tls.Config {
	c := &tls.Config{
		MinVersion:       max(tls.VersionTLS12, y.Lowest),
		MaxVersion:       y.Highest,
		CipherSuites:     y.ciphers(),
		Time:             p.opt.Now,
		GetCertificate:   func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) { return p.certificate(hello, y) },
		ClientAuth:       tls.RequestClientCert,
		VerifyConnection: func(cs tls.ConnectionState) error { _, err := p.Client(cs, forwarded); return err },
		// Use full-size records, so that each system call writes as much of a result as possible.
		DynamicRecordSizingDisabled: true,
	}
	limitResumption(c, y.ResumeFor)
	return c
}

// limitResumption stores an expiry time in each session ticket. An expired ticket leads to a full handshake.
func limitResumption(c *tls.Config, limit time.Duration) {
	c.SessionTicketsDisabled = limit == 0
	c.WrapSession = func(cs tls.ConnectionState, s *tls.SessionState) ([]byte, error) {
		expires, err := c.Time().Add(limit).UTC().MarshalBinary()
		if err != nil {
			return nil, err
		}
		s.Extra = [][]byte{expires}
		return c.EncryptTicket(cs, s)
	}
	c.UnwrapSession = func(ticket []byte, cs tls.ConnectionState) (*tls.SessionState, error) {
		s, err := c.DecryptTicket(ticket, cs)
		if s == nil {
			return nil, err
		}
		var expires time.Time
		if err := expires.UnmarshalBinary(slices.Concat(s.Extra...)); err != nil || c.Time().After(expires) {
			return nil, err
		}
		return s, nil
	}
}
