package endpoint

import (
	"crypto/tls"
	"fmt"
	"net"

	"github.com/phxsql/phxsql/internal/platform/pki"
)

// TLSMode determines whether a connection uses TLS. The zero value means TLSPreferred.
type TLSMode string

// The TLS modes. Their names are those of the flag --tls.
const (
	TLSPreferred  TLSMode = "preferred"   // use TLS if the server has it, and do not verify the certificate
	TLSUnverified TLSMode = "skip-verify" // require TLS, and do not verify the certificate
	TLSVerified   TLSMode = "true"        // require TLS, and a trusted certificate for the first address
	TLSOff        TLSMode = "false"
)

// tlsConfig returns the TLS configuration, or nil if TLS is off. It also reports whether a server
// without TLS must be refused.
func (e Endpoint) tlsConfig() (conf *tls.Config, required bool, err error) {
	if len(e.Addrs) == 0 {
		return nil, false, errNoAddress
	}
	switch {
	case e.CA != "":
		conf, err = pki.SignedBy([]byte(e.CA))
		required = true
	case e.TLS == TLSOff:
		return nil, false, nil
	case e.TLS == TLSVerified:
		conf, required = &tls.Config{MinVersion: tls.VersionTLS12}, true
		conf.ServerName, _, err = net.SplitHostPort(e.Addrs[0])
	case e.TLS == "", e.TLS == TLSPreferred, e.TLS == TLSUnverified:
		// as in MySQL's clients; MySQL 5.7 may support only TLS 1.1 or older
		conf, required = &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS10}, e.TLS == TLSUnverified
	default:
		err = fmt.Errorf("the TLS mode %q is not preferred, true, skip-verify or false", e.TLS)
	}
	if err != nil {
		return nil, false, err
	}
	conf.CipherSuites = cipherSuites()
	return conf, required, nil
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
