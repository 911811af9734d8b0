package config

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// ClientTLS describes how the TLS connections of clients are terminated.
type ClientTLS struct {
	// ServerOption is the name of a configured TLS option that the proxy cannot implement, such as
	// a revocation list. If ServerOption is set, mysqld rather than the proxy terminates TLS, and
	// all other fields except Options are unused.
	ServerOption string
	// Cert, Key and ClientCA are the paths of the proxy's certificate, private key and client CA
	// file. Each may be empty.
	Cert, Key, ClientCA string
	// Versions is the value of mysqld's option tls_version, or nil if that option is not set.
	Versions *string
	// Options are the options that remain for mysqld.
	Options map[string]string
}

// ClientTLSOf decides whether the proxy or mysqld terminates the clients' TLS connections. Normally
// the proxy terminates them, and uses options such as ssl_cert from engine.options. If
// engine.options has a TLS option that the proxy cannot implement, mysqld terminates them instead.
func ClientTLSOf(c *Config) ClientTLS {
	options, _ := mysqld.SplitSecureTransport(c.Engine.Options)
	t := ClientTLS{Cert: c.Proxy.TLSCert, Key: c.Proxy.TLSKey, ClientCA: c.Proxy.TLSClientCA, Options: maps.Clone(options)}
	files := map[string]*string{"ssl_cert": &t.Cert, "ssl_key": &t.Key, "ssl_ca": &t.ClientCA}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		plain, value := mysqld.NormalizeOption(name), options[name]
		switch path := files[plain]; {
		case path != nil:
			if *path == "" && value != "" {
				*path = value
				if !filepath.IsAbs(value) {
					*path = filepath.Join(filepath.Dir(c.SocketPath()), "data", value)
				}
			}
		case plain == "tls_version":
			t.Versions = &value
		case strings.HasPrefix(plain, "ssl") || strings.HasPrefix(plain, "tls"), plain == "skip_ssl":
			return ClientTLS{ServerOption: name, Options: options}
		default:
			continue
		}
		delete(t.Options, name)
	}
	return t
}

// Passthrough returns a warning about the features that clients lose if mysqld, rather than the
// proxy, terminates TLS. The second result reports whether the warning applies.
func (t ClientTLS) Passthrough() (Fault, bool) {
	return Fault{
		Key: optionPrefix + t.ServerOption,
		Reason: "makes mysqld terminate TLS, which is deprecated and weakens the guarantees of consistent followers, online maintenance, " +
			"truthful outcomes, fresh reads and session continuity: TLS sessions are closed when the master changes, " +
			"are neither rewritten nor checked by the proxy, and can write through the master's read-only port",
		Hint: "remove the option; the proxy itself implements ssl_cert, ssl_key, ssl_ca, tls_version and require_secure_transport",
	}, t.ServerOption != ""
}
