package drill

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"os"
	"time"

	mysql "github.com/go-sql-driver/mysql"
)

// serviceName is the name under which clients know every node and the virtual IP.
const serviceName = "db.drill.test"

// longValidity is the lifetime of a certificate that is not meant to expire. It exceeds every clock
// jump.
const longValidity = 5 * 365 * 24 * time.Hour

// authority is a certificate authority outside the cluster, such as that of a company. It issues
// the certificates that nodes present to clients.
type authority struct {
	key, nodeKey *ecdsa.PrivateKey
	certificate  *x509.Certificate
}

func newAuthority() (a *authority, err error) {
	a = &authority{}
	if a.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, err
	}
	if a.nodeKey, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "drill"}, NotBefore: time.Now().Add(-longValidity), NotAfter: time.Now().Add(longValidity),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, a.key.Public(), a.key)
	if err != nil {
		return nil, fmt.Errorf("create certificate authority: %w", err)
	}
	a.certificate, err = x509.ParseCertificate(der)
	return a, err
}

func certificateFile(n *Node) string { return n.DataDir + ".pem" }

// equip gives a node a key and a certificate. It must be called before the node starts.
func (a *authority) equip(n *Node) error {
	keyFile := n.DataDir + ".key"
	der, err := x509.MarshalPKCS8PrivateKey(a.nodeKey)
	if err == nil {
		err = replacePEM(keyFile, "PRIVATE KEY", der)
	}
	if err != nil {
		return fmt.Errorf("write key of node %d: %w", n.ID, err)
	}
	n.Env = append(n.Env, "PHXSQL_PROXY_TLS_CERT="+certificateFile(n), "PHXSQL_PROXY_TLS_KEY="+keyFile)
	return a.issue(n, time.Now().Add(longValidity))
}

// issue replaces a node's certificate.
func (a *authority) issue(n *Node, expires time.Time) error {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: serviceName}, DNSNames: []string{serviceName}, NotBefore: a.certificate.NotBefore, NotAfter: expires,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, a.nodeKey.Public(), a.key)
	if err == nil {
		err = replacePEM(certificateFile(n), "CERTIFICATE", der)
	}
	if err != nil {
		return fmt.Errorf("issue certificate of node %d: %w", n.ID, err)
	}
	return nil
}

// replacePEM replaces a file atomically.
func replacePEM(path, kind string, der []byte) error {
	if err := os.WriteFile(path+".new", pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// verifying is a Setting with which a client uses TLS and verifies the node's certificate.
func (a *authority) verifying(c *mysql.Config) {
	c.TLS = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: serviceName}
	c.TLS.RootCAs.AddCert(a.certificate)
}
