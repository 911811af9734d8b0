package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The proxy does part of mysqld's work for a login. Each of mysqld's options for that part is either
// enforced by the node (loginOptions and tlsFiles), or refused (loginRefusals).

// LegacyCiphersKey is the key of Proxy.TLSLegacyCiphers.
const LegacyCiphersKey = "proxy.tls_legacy_ciphers"

// Logins holds what the client ports enforce during a login.
type Logins struct {
	TLS        pki.Policy
	RequireTLS bool
	// Timeout is the time in which a client must send its credentials.
	Timeout time.Duration
	// Refusal, if not empty, is why no client may log in.
	Refusal string
}

// LoginsOf returns the rules of a configuration. It skips the values that Unenforced reports.
func LoginsOf(c *Config) Logins {
	options, required := mysqld.SplitSecureTransport(c.Engine.Options)
	l := Logins{TLS: pki.DefaultPolicy(), RequireTLS: required || c.Proxy.RequireTLS, Timeout: proxy.DefaultLoginLimit}
	if c.Proxy.TLSLegacyCiphers {
		l.TLS.Ciphers = pki.LegacyCiphers()
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if apply := loginOptions[mysqld.NormalizeOption(name)]; apply != nil {
			_ = apply(&l, options[name])
		}
	}
	// Such an option comes from the cluster's settings, because a node does not start with one in its file.
	if removed := RemovedOptions(options, EditOfCluster); len(removed) > 0 {
		l.Refusal = "this node cannot enforce the setting " + removed[0].Key + "; " + EditOfCluster(removed[0].Key)
	}
	return l
}

// IsLoginOption reports whether a key sets an option of mysqld that each node applies to its client ports at run time.
func IsLoginOption(key string) bool {
	name, isOption := strings.CutPrefix(key, optionPrefix)
	return isOption && loginOptions[name] != nil
}

// loginOptions are the options that the node enforces at run time. mysqld also gets them, so that its variables
// show the values in effect.
var loginOptions = map[string]func(l *Logins, value string) error{
	"tls_version":               (*Logins).setVersions,
	"ssl_cipher":                (*Logins).setCiphers,
	"ssl_session_cache_mode":    (*Logins).setSessionCache,
	"ssl_session_cache_timeout": (*Logins).setSessionTimeout,
	"connect_timeout":           (*Logins).setTimeout,
}

func (l *Logins) setVersions(value string) (err error) {
	if l.TLS.Lowest, l.TLS.Highest, err = pki.ParseVersions(value); err != nil {
		return hint.Add(err, "use TLSv1.2, TLSv1.3, or both with a comma")
	}
	return nil
}

func (l *Logins) setCiphers(value string) error {
	ciphers, err := pki.ParseCiphers(value)
	if err != nil {
		return hint.Add(err, "list names such as ECDHE-RSA-AES256-GCM-SHA384 with colons; for old clients, set "+LegacyCiphersKey)
	}
	l.TLS.Ciphers = ciphers
	return nil
}

func (l *Logins) setSessionCache(value string) error {
	if !mysqld.IsOn(value) {
		l.TLS.ResumeFor = 0
	}
	return nil
}

func (l *Logins) setSessionTimeout(value string) error {
	timeout, err := seconds(value, 0, 84600)
	if err == nil && l.TLS.ResumeFor != 0 {
		l.TLS.ResumeFor = timeout
	}
	return err
}

func (l *Logins) setTimeout(value string) error {
	timeout, err := seconds(value, 2, 31536000)
	if err == nil {
		l.Timeout = timeout
	}
	return err
}

// seconds parses a number of seconds, and adjusts it to the variable's range, as mysqld does.
func seconds(value string, least, most int64) (time.Duration, error) {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return 0, hint.Add(fmt.Errorf("%q is not an integer", value), "write a number of seconds")
	}
	return time.Duration(min(max(n, least), most)) * time.Second, nil
}

// loginRefusal describes an option that cannot have its effect on the client ports, or that would lock out the node.
type loginRefusal struct {
	reason, hint string
	// harmless, if set, reports whether a value asks only for what the node does anyway.
	harmless func(value string) bool
}

// refusedDelays concerns a plugin that counts a canceled login as a failed one, and exempts no account.
var refusedDelays = loginRefusal{"connection_control also delays the node's own logins, which can cause a failover",
	"remove the plugin, and use FAILED_LOGIN_ATTEMPTS", func(plugins string) bool { return !strings.Contains(plugins, "connection_control") }}

var loginRefusals = map[string]loginRefusal{
	"plugin_load_add":   refusedDelays,
	"early_plugin_load": refusedDelays,
	"tls_ciphersuites": {"the node cannot restrict the cipher suites of TLS 1.3",
		"remove it; to allow only certain ciphers, set tls_version to TLSv1.2, and set ssl_cipher",
		lists(":", "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256")},
	"ssl_capath":    {"the node does not read directories of certificates", "put them into one file, and set proxy.tls_client_ca", nil},
	"ssl_crlpath":   {"the node does not read directories of revocation lists", "put them into one file, and set ssl_crl", nil},
	"ssl_fips_mode": {"the node does not use OpenSSL", "remove it", mysqld.IsOff},
	"tls_certificates_enforced_validation": {"mysqld does not see the certificate that clients get",
		"remove it; 'phxsql status' reports expired certificates", mysqld.IsOff},
	"max_connect_errors": {"mysqld runs with skip_name_resolve, and therefore never blocks a host",
		"remove it; use FAILED_LOGIN_ATTEMPTS or a firewall", disablesBlocking},
	"skip_name_resolve": {"mysqld never resolves the names of clients", "remove it, and use IP addresses in accounts", mysqld.IsOn},
	"caching_sha2_password_enforce_storage_format": {"it can expire the passwords of the node's own accounts",
		"remove it, and use ALTER USER ... PASSWORD EXPIRE", mysqld.IsOff},
	"protocol_compression_algorithms": {"the node's own connections to mysqld are not compressed",
		"add uncompressed to the list", lists(",", "uncompressed")},
}

// lists returns a function that reports whether a list has all the given items.
func lists(separator string, items ...string) func(string) bool {
	return func(value string) bool {
		listed := strings.Split(strings.ToLower(value), separator)
		return !slices.ContainsFunc(items, func(item string) bool { return !slices.Contains(listed, strings.ToLower(item)) })
	}
}

// disablesBlocking reports whether max_connect_errors has one of the large values that are customary for "never".
func disablesBlocking(value string) bool {
	n, err := strconv.ParseUint(value, 10, 64)
	return err == nil && n >= 10_000
}

// checkLoginOption returns an error with a hint if an option would not have its effect on the client ports.
func checkLoginOption(name, value string) error {
	plain, base := mysqld.NormalizeOption(name), sqltext.CanonicalOption(name)
	refusal, listed := loginRefusals[plain]
	switch {
	case loginOptions[plain] != nil:
		return loginOptions[plain](new(Logins), value)
	case tlsFiles[plain] != nil, refusal.harmless != nil && refusal.harmless(value):
		return nil
	case listed:
		return hint.Add(errors.New(refusal.reason), refusal.hint)
	case mysqld.IsTLSOption(base):
		return hint.Add(errors.New("the node terminates TLS, and does not implement this option"), "remove it")
	case mysqld.IsTLSOption(strings.TrimPrefix(strings.TrimPrefix(base, "admin_"), "mysqlx_")):
		return hint.Add(errors.New("mysqld has no administrative port and no X Protocol port"),
			"remove it; tls_version and ssl_cipher also apply to the node's admin port")
	}
	return nil
}

// Unenforced returns a fault for each of mysqld's options for TLS and logins that the node cannot enforce.
func Unenforced(options map[string]string) Faults {
	k := &checker{}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		k.fault(optionPrefix+name, checkLoginOption(name, options[name]))
	}
	return k.faults
}
