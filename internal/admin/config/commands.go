package config

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/identity"
)

// PackagedFile is the configuration file of a node that runs as the packaged service.
const PackagedFile = "/etc/phxsql/node.toml"

// FileVariable is the environment variable that names the configuration if --config is omitted.
const FileVariable = "PHXSQL_CONFIG"

// commandCertLifetime is the lifetime of the client certificate that a phxsql command uses. A
// command that runs longer renews its certificate.
const commandCertLifetime = time.Hour

// CommandCredentials returns the node's credentials, for a command that authenticates as that node.
func (c *Config) CommandCredentials() (*identity.Credentials, error) {
	secret, err := identity.LoadSecret(c.Cluster.SecretFile)
	if err != nil {
		return nil, err
	}
	id := cmp.Or(c.Node.ID, 1) // with bootstrap.members, the node may have no ID yet
	return secret.CredentialsWith(id, identity.CertOptions{Lifetime: commandCertLifetime, Key: identity.KeyIn(c.Node.DataDir)})
}

// SetKeys replaces values in TOML text that has one "key = value" per line. It preserves comments.
func SetKeys(text string, set map[string]string) (string, error) {
	var out strings.Builder
	section, left := "", len(set)
	for line := range strings.Lines(text) {
		if name, ok := strings.CutPrefix(line, "["); ok {
			section = strings.TrimRight(name, "]\n") + "."
		}
		key, _, ok := strings.Cut(line, " = ")
		if v, named := set[section+key]; ok && named {
			line, left = key+" = "+v+"\n", left-1
		}
		out.WriteString(line)
	}
	if left != 0 {
		return "", errors.New("write configuration: the sample lacks a key")
	}
	return out.String(), nil
}
