package pki

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestCAGeneratedByMysqldIsNotTrustedAfterItsFileIsDeleted(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	p := &Ports{opt: Options{GeneratedDir: t.TempDir(), Now: time.Now}}
	path := filepath.Join(p.opt.GeneratedDir, "ca.pem")
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := p.reload(); err != nil || p.clients.pool == nil {
		t.Fatalf("the CA is not loaded: %v", err)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := p.reload(); err != nil || p.clients.pool != nil {
		t.Errorf("the CA is still trusted: %v", err)
	}
}
