package endpoint

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/platform/pki"
)

// TLSMode determines whether a connection uses TLS, and which certificate it accepts. No mode falls
// back to plain text.
type TLSMode string

// The TLS modes. Their names are those of the flag --tls.
const (
	// TLSPinned requires TLS, and a certificate that matches Endpoint.Pins, if there are any.
	TLSPinned     TLSMode = ""
	TLSUnverified TLSMode = "skip-verify" // require TLS, and do not verify the certificate
	TLSVerified   TLSMode = "true"        // require TLS, and a trusted certificate for the first address
	TLSOff        TLSMode = "false"
)

// Check returns an error if the mode is unknown.
func (m TLSMode) Check() error {
	if !slices.Contains([]TLSMode{TLSPinned, TLSUnverified, TLSVerified, TLSOff}, m) {
		return fmt.Errorf("the TLS mode %q is not true, skip-verify or false", m)
	}
	return nil
}

// LacksTLS reports whether a connection has failed because the server does not support TLS.
func LacksTLS(err error) bool {
	return errors.Is(err, client.ErrNoTLS) || errors.Is(err, mysql.ErrNoTLS)
}

// HasOtherCA reports whether a connection has failed because no trusted CA has issued the server's
// certificate.
func HasOtherCA(err error) bool {
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	return unknown
}

// OtherCAHint is the remedy for HasOtherCA.
const OtherCAHint = "specify the source server's CA with --tls-ca: the ca.pem in its data directory, or the output of 'phxsql ca' for a cluster"

// tlsConfig returns the TLS configuration, or nil if TLS is off.
func (e Endpoint) tlsConfig() (conf *tls.Config, err error) {
	if len(e.Addrs) == 0 {
		return nil, errNoAddress
	}
	switch {
	case e.CA != "":
		conf, err = pki.SignedBy([]byte(e.CA))
	case e.TLS == TLSOff:
		return nil, nil
	case e.TLS == TLSVerified:
		conf = &tls.Config{MinVersion: tls.VersionTLS12}
		conf.ServerName, _, err = net.SplitHostPort(e.Addrs[0])
	case e.TLS == TLSPinned && e.Pins != "":
		conf, err = e.pinned()
	default:
		conf, err = unverified(), e.TLS.Check()
	}
	if err != nil {
		return nil, err
	}
	conf.CipherSuites = cipherSuites()
	return conf, nil
}

// RelayTLS returns the TLS configuration for a session that is relayed to the server, or nil for
// plain text. If TLS is off for the endpoint, a client that uses TLS itself still gets an encrypted
// connection.
func (e Endpoint) RelayTLS(clientUsesTLS bool) (*tls.Config, error) {
	conf, err := e.tlsConfig()
	if conf == nil && err == nil && clientUsesTLS {
		return unverified(), nil
	}
	return conf, err
}

// unverified returns a configuration that accepts any certificate. It allows TLS 1.0, because MySQL
// 5.7 may support only TLS 1.1 or older.
func unverified() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS10, CipherSuites: cipherSuites()}
}

func (e Endpoint) pinned() (*tls.Config, error) {
	pins, err := pki.ParsePins(e.Pins)
	var hosts []string
	for _, addr := range e.Addrs {
		host, _, _ := net.SplitHostPort(addr)
		hosts = append(hosts, host)
	}
	conf := unverified()
	conf.VerifyConnection = func(cs tls.ConnectionState) error { return pins.Verify(cs.PeerCertificates, hosts) }
	return conf, err
}

// cipherSuites returns Go's default suites, followed by those with RSA key exchange. RSA is the
// only key exchange that Go has in common with many builds of MySQL 5.7: these builds lack elliptic
// curves, and Go lacks finite-field Diffie-Hellman.
func cipherSuites() []uint16 {
	var ids []uint16
	for _, s := range tls.CipherSuites() {
		ids = append(ids, s.ID)
	}
	return append(ids, tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA)
}
