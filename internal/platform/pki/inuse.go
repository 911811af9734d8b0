package pki

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"path/filepath"
	"slices"
)

// InUse describes the certificates that the client ports present and trust.
type InUse struct {
	// Chain is what clients are shown, beginning with the node's own certificate. It is empty if none
	// can be issued. ChainFile is its file, or "" if the node has issued it and renews it.
	Chain     []*x509.Certificate
	ChainFile string
	// ClientCAs are the CAs from the file ClientCAFile, which verify the certificates of clients.
	ClientCAs    []*x509.Certificate
	ClientCAFile string
	// Authority is the cluster's CA for the client ports.
	Authority *x509.Certificate
}

// InUse returns the certificates that a client would meet now. It can read files.
func (p *Ports) InUse() InUse {
	p.mu.Lock()
	defer p.mu.Unlock()
	u := InUse{Authority: p.public.cert, ClientCAFile: p.opt.ClientCA}
	if c, err := p.forClients(p.opt.Now()); err == nil {
		u.Chain, _ = x509.ParseCertificates(slices.Concat(c.Certificate...))
	}
	if p.own.cert != nil {
		u.ChainFile = cmp.Or(p.opt.Cert, filepath.Join(p.opt.GeneratedDir, "server-cert.pem"))
	}
	if p.opt.ClientCA == "" {
		return u
	}
	for block, rest := pem.Decode(p.clients.text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			u.ClientCAs = append(u.ClientCAs, c)
		}
	}
	return u
}
