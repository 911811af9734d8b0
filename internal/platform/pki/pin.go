package pki

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Pin is what a client remembers of a server's certificate, to recognize the server later. If the
// certificate's CA is known, the pin is that CA, so that it outlasts a renewal. Otherwise it is the
// certificate's public key. Validity periods are ignored, because mysqld never renews the
// certificates that it generates.
type Pin struct {
	cert *x509.Certificate
	// name is empty if cert is the server's own certificate. Otherwise cert is a CA, which may also
	// serve strangers, and name is the quoted name that it has certified for this server.
	name string
}

// nameHeader is the PEM header that holds Pin.name.
const nameHeader = "Name"

// PinOf returns the pin for the certificates that a server has presented, of which there must be at
// least one. It looks for the CA among them and among the system's roots.
func PinOf(presented []*x509.Certificate) Pin {
	chain := issuers(presented)
	if len(chain) == 1 && isSelfSigned(chain[0]) {
		return Pin{cert: chain[0]}
	}
	o := x509.VerifyOptions{Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	if public, err := chain[0].Verify(o); err == nil { // a public CA changes its intermediates, but not its root
		chain = public[0]
	}
	if len(chain) == 1 {
		return Pin{cert: chain[0]}
	}
	return Pin{cert: chain[len(chain)-1], name: nameOf(chain[0])}
}

// issuers returns the server's certificate, followed by the presented certificates that have signed
// it, directly or indirectly.
func issuers(presented []*x509.Certificate) []*x509.Certificate {
	chain, rest := []*x509.Certificate{presented[0]}, slices.Clone(presented[1:])
	for {
		i := slices.IndexFunc(rest, func(c *x509.Certificate) bool { return chain[len(chain)-1].CheckSignatureFrom(c) == nil })
		if i < 0 {
			return chain
		}
		chain = append(chain, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
}

func isSelfSigned(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

func nameOf(c *x509.Certificate) string {
	if c.Subject.CommonName != "" {
		return strconv.QuoteToASCII(c.Subject.CommonName)
	}
	return strconv.QuoteToASCII(fmt.Sprint(c.Subject, c.DNSNames, c.IPAddresses))
}

// LacksCA reports whether a CA has issued the server's certificate, but is unknown. A renewal with
// another key then does not match the pin.
func (p Pin) LacksCA() bool { return p.name == "" && !isSelfSigned(p.cert) }

// IsTransient reports whether the pin is the certificate of a cluster's node that has not presented
// its CA, as in release 1.4. Each restart of the node changes that certificate.
func (p Pin) IsTransient() bool {
	return p.LacksCA() && strings.HasPrefix(p.cert.Issuer.CommonName, publicName)
}

// Fingerprint returns the SHA-256 hash of the pinned certificate, in the format of OpenSSL.
func (p Pin) Fingerprint() string {
	return strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(p.cert.Raw)), " ", ":")
}

// String describes the pin for an operator.
func (p Pin) String() string {
	if p.name == "" {
		return "the certificate with the SHA-256 fingerprint " + p.Fingerprint()
	}
	return "the CA with the SHA-256 fingerprint " + p.Fingerprint()
}

func (p Pin) matches(presented []*x509.Certificate, hosts []string) bool {
	leaf := presented[0]
	if p.name == "" {
		return bytes.Equal(leaf.RawSubjectPublicKeyInfo, p.cert.RawSubjectPublicKeyInfo)
	}
	if !slices.ContainsFunc(issuers(presented), func(c *x509.Certificate) bool { return c.CheckSignatureFrom(p.cert) == nil }) {
		return false
	}
	// A cluster's CA certifies only the cluster's nodes.
	return strings.HasPrefix(p.cert.Subject.CommonName, publicName) || nameOf(leaf) == p.name ||
		slices.ContainsFunc(hosts, func(host string) bool { return leaf.VerifyHostname(host) == nil })
}

// Pins holds the pins of a server, or of the members of a cluster.
type Pins []Pin

// ErrOtherCertificate means that a server's certificate matches no pin.
var ErrOtherCertificate = errors.New("the server's certificate has changed")

// Verify returns ErrOtherCertificate unless the certificates that a server has presented match a
// pin. A certificate from a pinned CA must have the remembered name, or be valid for one of hosts.
func (ps Pins) Verify(presented []*x509.Certificate, hosts []string) error {
	if len(presented) == 0 {
		return errors.New("the server presented no certificate")
	}
	if slices.ContainsFunc(ps, func(p Pin) bool { return p.matches(presented, hosts) }) {
		return nil
	}
	return fmt.Errorf("%w: it presents %s, issued to %s", ErrOtherCertificate, PinOf(presented), nameOf(presented[0]))
}

// Describe returns a description of each pinned certificate.
func (ps Pins) Describe() (list []string) {
	for _, p := range ps {
		if !slices.Contains(list, p.String()) {
			list = append(list, p.String())
		}
	}
	return list
}

// Encode returns the pins as PEM text, without duplicates.
func (ps Pins) Encode() string {
	var blocks []string
	for _, p := range ps {
		block := pem.Block{Type: "CERTIFICATE", Bytes: p.cert.Raw}
		if p.name != "" {
			block.Headers = map[string]string{nameHeader: p.name}
		}
		blocks = append(blocks, string(pem.EncodeToMemory(&block)))
	}
	slices.Sort(blocks)
	return strings.Join(slices.Compact(blocks), "")
}

// ParsePins decodes the result of Pins.Encode.
func ParsePins(text string) (ps Pins, err error) {
	for rest := []byte(text); len(bytes.TrimSpace(rest)) > 0; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return nil, errors.New("read the pinned certificates: the text is not in PEM format")
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("read the pinned certificates: %w", err)
		}
		ps = append(ps, Pin{cert: cert, name: block.Headers[nameHeader]})
	}
	return ps, nil
}
