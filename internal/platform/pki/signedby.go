package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
)

// SignedBy returns a client TLS configuration that accepts any server certificate signed by the
// given PEM-encoded CAs. As with MySQL's --ssl-mode=VERIFY_CA, the host name is not verified,
// because auto-generated server certificates contain no usable name.
func SignedBy(authorities []byte) (*tls.Config, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authorities) {
		return nil, errors.New("read CA certificates: no PEM certificate was found")
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, // VerifyConnection verifies everything except the name
		VerifyConnection: func(cs tls.ConnectionState) error {
			if len(cs.PeerCertificates) == 0 {
				return errors.New("the server presented no certificate")
			}
			o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
			for _, c := range cs.PeerCertificates[1:] {
				o.Intermediates.AddCert(c)
			}
			if _, err := cs.PeerCertificates[0].Verify(o); err != nil {
				return fmt.Errorf("verify the server's certificate: %w", err)
			}
			return nil
		},
	}, nil
}
