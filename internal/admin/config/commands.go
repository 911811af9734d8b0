package config

import (
	"cmp"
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
