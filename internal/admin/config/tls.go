package config

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// ClientTLS describes how the TLS connections of clients are terminated.
type ClientTLS struct {
	// Cert, Key and ClientCA are the paths of the proxy's certificate, private key and client CA
	// file. Each may be empty.
	Cert, Key, ClientCA string
	// Revocations is the path of the revocation lists for client certificates, or empty.
	Revocations string
	// Options are the options that remain for mysqld.
	Options map[string]string
}

// tlsFiles are mysqld's options for the files that the proxy reads instead of mysqld.
var tlsFiles = map[string]func(*ClientTLS) *string{
	"ssl_cert": func(t *ClientTLS) *string { return &t.Cert },
	"ssl_key":  func(t *ClientTLS) *string { return &t.Key },
	"ssl_ca":   func(t *ClientTLS) *string { return &t.ClientCA },
	"ssl_crl":  func(t *ClientTLS) *string { return &t.Revocations },
}

// ClientTLSOf divides the TLS options between the proxy and mysqld. The proxy uses options such as
// ssl_cert from engine.options. The configuration must have no RemovedOptions.
func ClientTLSOf(c *Config) ClientTLS {
	options, _ := mysqld.SplitSecureTransport(c.Engine.Options)
	t := ClientTLS{Cert: c.Proxy.TLSCert, Key: c.Proxy.TLSKey, ClientCA: c.Proxy.TLSClientCA, Options: maps.Clone(options)}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		plain, value := mysqld.NormalizeOption(name), options[name]
		switch {
		case tlsFiles[plain] != nil:
			if path := tlsFiles[plain](&t); *path == "" && value != "" {
				*path = value
				if !filepath.IsAbs(value) {
					*path = filepath.Join(filepath.Dir(c.SocketPath()), "data", value)
				}
			}
		case plain == "tls_version" && checkLoginOption(name, value) != nil:
			// mysqld would not start with this list, but the proxy applies its valid items.
		default:
			continue
		}
		delete(t.Options, name)
	}
	return t
}

// InnerTLSOptions returns the options that mysqld needs in place of the configured ones, so that it accepts TLS from
// the proxy and from a clone. Its certificate for them has an ECDSA key, which ssl_cipher alone may rule out.
func InnerTLSOptions(c *Config) map[string]string {
	if !LoginsOf(c).TLS.NeedsRSA() {
		return nil
	}
	return map[string]string{"ssl_cipher": c.option("ssl_cipher") + ":ECDHE-ECDSA-AES256-GCM-SHA384"}
}
