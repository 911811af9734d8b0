package agent

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/pki"
)

func testFrontend(t *testing.T, options map[string]string) *frontend {
	t.Helper()
	secret, err := identity.NewSecret(bytes.Repeat([]byte("s"), 32))
	if err != nil {
		t.Fatal(err)
	}
	c := config.Default()
	c.Node.ID = 1
	c.Node.DataDir = t.TempDir()
	c.Engine.Options = options
	if err := os.MkdirAll(filepath.Join(c.Node.DataDir, "mysqld", "data"), 0o700); err != nil {
		t.Fatal(err)
	}
	return &frontend{cfg: &c, secret: secret, log: slog.New(slog.DiscardHandler)}
}

// TLS options for clients apply to the proxy. The node does not start with one that the proxy lacks.
func TestTLSOptionsApplyToProxy(t *testing.T) {
	d := testFrontend(t, map[string]string{"require-secure-transport": "ON", "tls_version": "TLSv1.3", "max_allowed_packet": "1G"})
	if err := d.openTLS(config.Addresses{RW: "db1:3306"}, false); err != nil {
		t.Fatal(err)
	}
	if _, has := d.options["require-secure-transport"]; has || d.options["tls_version"] != "TLSv1.3" {
		t.Errorf("options of the server: %v", d.options)
	}
	if d.options["max_allowed_packet"] != "1G" || d.options["ssl_key"] == "" {
		t.Errorf("options of the server: %v", d.options)
	}

	for _, witness := range []bool{false, true} {
		d = testFrontend(t, map[string]string{"ssl_crlpath": "revoked"})
		if err := d.openTLS(config.Addresses{}, witness); err == nil || !strings.HasPrefix(err.Error(), "engine.options.ssl_crlpath: ") {
			t.Errorf("with ssl_crlpath: %v", err)
		}
	}

	d = testFrontend(t, map[string]string{"ssl_cert": "own.pem", "ssl_key": "own.key"})
	if err := d.openTLS(config.Addresses{}, false); err == nil {
		t.Error("a missing certificate was accepted")
	}
}

// The proxy honors MySQL's require_secure_transport, whether it is set in the configuration file or
// in the cluster settings. The cluster settings override the file.
func TestProxyHonorsRequireSecureTransport(t *testing.T) {
	const key = "engine.options.require_secure_transport"
	for _, c := range []struct {
		own    bool // the value of proxy.require_tls
		name   string
		value  string
		forAll map[string]string
		want   bool
	}{
		{name: "require_secure_transport", value: "ON", want: true},
		{name: "require-secure-transport", value: "", want: true},
		{name: "loose_require_secure_transport", value: "1", want: true},
		{name: "skip_require_secure_transport", value: ""},
		{name: "require_secure_transport", value: "OFF"},
		{own: true, name: "require_secure_transport", value: "OFF", want: true},
		{name: "sql_mode", value: "", forAll: map[string]string{key: "ON"}, want: true},
		{name: "require_secure_transport", value: "ON", forAll: map[string]string{key: "OFF"}},
	} {
		cfg := config.Default()
		cfg.Proxy.RequireTLS, cfg.Engine.Options = c.own, map[string]string{c.name: c.value}
		if err := mysqld.CheckOption(c.name, c.value); err != nil {
			t.Errorf("%s=%s: %v", c.name, c.value, err)
		}
		all, err := cfg.Overlay(c.forAll)
		if err != nil {
			t.Fatal(err)
		}
		if got := config.LoginsOf(&all).RequireTLS; got != c.want {
			t.Errorf("%+v: clients need TLS: %v", c, got)
		}
		if left := config.SharedOptions(c.forAll); len(left) > 0 {
			t.Errorf("the server has %v, too", left)
		}
	}
}

// The cluster's CA is not offered to clients if it would not verify the node.
func TestClientCAIsRefusedForAnotherCertificate(t *testing.T) {
	d := testFrontend(t, nil)
	if err := d.openTLS(config.Addresses{}, false); err != nil {
		t.Fatal(err)
	}
	if ca, err := d.clientCA(t.Context()); err != nil || !pki.IsAuthority([]byte(ca.PEM)) {
		t.Errorf("with the cluster's certificate: %q, %v", ca.PEM, err)
	}
	dir := t.TempDir()
	if err := d.ports.ServerFiles(dir); err != nil {
		t.Fatal(err)
	}
	d.cfg.Proxy.TLSCert, d.cfg.Proxy.TLSKey = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if err := d.openTLS(config.Addresses{}, false); err != nil {
		t.Fatal(err)
	}
	if ca, err := d.clientCA(t.Context()); err == nil {
		t.Errorf("with proxy.tls_cert: %q", ca.PEM)
	}
}

// A ca.pem that a crash has truncated is rewritten. A ca.pem that the user or mysqld has created is
// kept.
func TestTruncatedCACertificateIsRewritten(t *testing.T) {
	d := testFrontend(t, nil)
	if err := d.openTLS(config.Addresses{}, false); err != nil {
		t.Fatal(err)
	}
	path, whole := filepath.Join(d.cfg.Node.DataDir, "mysqld", "data", "ca.pem"), string(d.ports.Authority())
	d.writeCACertificate()
	if b, err := os.ReadFile(path); err != nil || string(b) != whole {
		t.Errorf("without an existing file: %q, %v", b, err)
	}
	earlier, err := pki.New(pki.Options{Derive: func(string) []byte { return make([]byte, 32) }, Cluster: "earlier"})
	if err != nil {
		t.Fatal(err)
	}
	for was, want := range map[string]string{string(earlier.Authority()): whole, "": whole,
		whole[:100]: whole, whole: whole, "another": "another", whole + "more": whole + "more"} {
		if err := os.WriteFile(path, []byte(was), 0o600); err != nil {
			t.Fatal(err)
		}
		d.writeCACertificate()
		if b, err := os.ReadFile(path); err != nil || string(b) != want {
			t.Errorf("%q became %q, %v", was, b, err)
		}
	}
}
