package config

import (
	"crypto/tls"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// leftToServer lists the variables that mysqld applies in the same way behind the proxy, or that do not concern clients.
var leftToServer = strings.Fields(`
	activate_all_roles_on_login activate_mandatory_roles authentication_policy auto_generate_certs
	caching_sha2_password_digest_rounds check_proxy_users default_password_lifetime disconnect_on_expired_password
	generated_random_password_length init_connect mandatory_roles max_user_connections mysql_native_password
	mysql_native_password_proxy_users password_history password_require_current password_reuse_interval
	sha256_password_auto_generate_rsa_keys sha256_password_private_key_path sha256_password_proxy_users sha256_password_public_key_path
	caching_sha2_password_proxy_users caching_sha2_password_storage_format host_cache_size
	replica_compressed_protocol slave_compressed_protocol report_password show_replica_auth_info show_slave_auth_info
`)

// A new release of MySQL must not bring a security variable that silently has no effect.
func TestEverySecurityVariableOfServerIsClassified(t *testing.T) {
	testenv.NotShort(t)
	out, err := mysqltest.Engine(t).Command(t.Context(), "mysqld", "--no-defaults", "--verbose", "--help").Output()
	_, variables, _ := strings.Cut(string(out), "\nVariables (")
	if err != nil || !strings.Contains(variables, "\ntls-version ") {
		t.Fatalf("mysqld has not listed its variables: %v", err)
	}
	security := regexp.MustCompile(`ssl|tls|cert|cipher|x509|pqc|secure|auth|passw|login|role|connect|proxy|offline|resolve|host_cache|protocol`)
	unrelated := regexp.MustCompile(`^(mysqlx|ndb|performance_schema)_|connection_memory`)
	for line := range strings.Lines(variables) {
		name, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		name = mysqld.NormalizeOption(name)
		switch {
		case !security.MatchString(name), unrelated.MatchString(name):
		case loginOptions[name] != nil, tlsFiles[name] != nil, slices.Contains(leftToServer, name):
		case checkLoginOption(name, "7") == nil && mysqld.CheckOption(name, "7") == nil && mysqld.CheckNewOption(name) == nil:
			t.Errorf("%s is neither enforced, refused, nor left to the server", name)
		}
	}
}

func TestLoginOptionIsEnforcedOrRefused(t *testing.T) {
	for _, o := range []struct {
		name, value      string
		refused, removed bool
	}{
		{"tls-version", "TLSv1.3", false, false},
		{"tls_version", "TLSv1.1,TLSv1.2", true, false},
		{"tls_version", "", true, false},
		{"tls_version", "TLSv1.2, TLSv1.3", true, false},
		{"caching_sha2_password_enforce_storage_format", "ON", true, false},
		{"plugin-load-add", "rewriter.so;connection_control.so", true, false},
		{"plugin_load_add", "mysql_no_login.so", false, false},
		{"tls_vers", "TLSv1.3", true, true},
		{"loose_ssl_cipher", "DHE-RSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256", false, false},
		{"ssl_cipher", "DHE-RSA-AES128-GCM-SHA256", true, true},
		{"ssl_cipher", "ECDHE-RSA-AES128-GCM-SHA256:!AES128", true, true},
		{"tls_ciphersuites", "TLS_AES_256_GCM_SHA384", true, true},
		{"tls_ciphersuites", "TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256", false, false},
		{"skip_ssl_session_cache_mode", "", true, false},
		{"ssl_crl", "crl.pem", false, false},
		{"ssl_fips_mode", "OFF", false, false},
		{"ssl_fips_mode", "STRICT", true, true},
		{"admin_ssl_cipher", "ECDHE-RSA-AES128-GCM-SHA256", true, false},
		{"max_connect_errors", "10", true, false},
		{"max_connect_errors", "1000000", false, false},
		{"skip-name-resolve", "", false, false},
		{"skip_name_resolve", "OFF", true, false},
	} {
		c := Default()
		c.Engine.Options = map[string]string{o.name: o.value}
		if faults := Discouraged(map[string]string{OptionKey(o.name): o.value}); (len(faults) > 0) != o.refused {
			t.Errorf("%+v: the faults are %v", o, faults)
		}
		if refusal := LoginsOf(&c).Refusal; (refusal != "") != o.removed {
			t.Errorf("%+v: the refusal of clients is %q", o, refusal)
		}
		if why, _ := optionFault(o.name, o.value); why != "" {
			t.Errorf("%+v: an existing file would not load: %s", o, why)
		}
	}
}

func TestClusterSettingsOverrideLoginOptionsOfFile(t *testing.T) {
	file := Default()
	file.Engine.Options = map[string]string{"tls-version": "TLSv1.3", "connect_timeout": "1", "ssl_session_cache_timeout": "60"}
	c, err := file.Overlay(map[string]string{OptionKey("tls_version"): "TLSv1.2", OptionKey("ssl_cipher"): "ECDHE-RSA-AES256-GCM-SHA384"})
	l := LoginsOf(&c)
	if err != nil || l.TLS.Highest != tls.VersionTLS12 || len(l.TLS.Ciphers) != 1 || l.TLS.ResumeFor != time.Minute || l.Timeout != 2*time.Second {
		t.Errorf("got %+v, %v", l, err)
	}
	if InnerTLSOptions(&file) != nil || !strings.Contains(InnerTLSOptions(&c)["ssl_cipher"], "ECDSA") {
		t.Errorf("mysqld gets %v, and then %v", InnerTLSOptions(&file), InnerTLSOptions(&c))
	}
	if _, err := c.Overlay(map[string]string{LegacyCiphersKey: "true"}); err == nil {
		t.Error("legacy ciphers are accepted together with ssl_cipher")
	}
}
