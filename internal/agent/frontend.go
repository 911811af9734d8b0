package agent

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/clients/accountcache"
	"github.com/phxsql/phxsql/internal/cluster/clients/passwords"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/clientaddr"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// frontend holds what the client ports need in addition to the proxy: certificates, the password
// cache, and the mechanism that passes client addresses to mysqld.
type frontend struct {
	cfg    *config.Config
	secret *identity.Secret
	log    *slog.Logger
	peers  *peers.Peers
	db     *mysqld.Server
	keys   *membership.Keys

	ports         *pki.Ports
	options       map[string]string // mysqld's options
	passwords     *passwords.Shared
	addresses     *clientaddr.Addresses
	credentials   *accountcache.Cache[[]credential.Account]
	wantsTLS      *accountcache.Cache[bool]
	passAddresses atomic.Bool // value of the setting proxy.client_addresses, which lets mysqld see client addresses
}

// open initializes the parts that must exist before mysqld starts.
func (d *frontend) open(advertised config.Addresses, witness bool) error {
	if err := d.openTLS(advertised, witness); err != nil || witness {
		return err
	}
	var err error
	d.addresses, err = clientaddr.New()
	return err
}

// attach gives the frontend the components that do not exist yet when open is called.
func (d *frontend) attach(db *mysqld.Server, p *peers.Peers, k *membership.Keys) {
	d.db = db
	d.peers = p
	d.keys = k
}

// configureProxy sets the proxy options that the frontend provides.
func (d *frontend) configureProxy(o *proxy.Options) {
	o.TLS = d.ports
	o.NeedsTLS = d.needsTLS
	o.Passwords = d.passwords.Cache()
	o.Member = d.mayBeMember
	o.Locate = d.peers.ClientAddrs
	o.PredatesEncryption = d.predatesEncryption
	o.Inspector, o.Trackers = d.db.Sessions, trackerSettings(d.options)
	o.Generation = d.db.GlobalsGeneration
	o.Trusted, _ = d.cfg.Proxy.Trusted() // validated when the configuration was loaded
	if d.addresses != nil {
		o.DialServer, o.AddressFault = d.dial, d.addresses.Fault
		o.LocalCredentials = d.credentials.Get
	}
}

// configureServer sets the mysqld options that the frontend provides.
func (d *frontend) configureServer(c *mysqld.Config) {
	c.Options = d.options
	if d.addresses != nil {
		c.Clients, c.Wrap = d.addresses.Server(), d.addresses.Wrap
	}
}

// tlsDir is the directory, next to mysqld's data directory, for the certificate that mysqld
// presents to the proxy.
const tlsDir = "tls"

// openTLS loads the certificates with which the proxy terminates the TLS connections of clients.
func (d *frontend) openTLS(advertised config.Addresses, witness bool) error {
	if faults := config.RemovedOptions(d.cfg.Engine.Options, config.EditOfNode("the node's configuration file", os.Environ())); len(faults) > 0 {
		return faults
	}
	dir := filepath.Dir(d.cfg.SocketPath())
	t := config.ClientTLSOf(d.cfg)
	d.options = t.Options
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	for _, addr := range []string{advertised.Split, advertised.RW, advertised.RO} {
		if h, _, err := net.SplitHostPort(addr); err == nil {
			hosts = append([]string{h}, hosts...)
		}
	}
	if h, err := os.Hostname(); err == nil {
		hosts = append(hosts, h)
	}
	ports, err := pki.New(pki.Options{
		Derive: d.secret.Derive, Cluster: d.secret.Fingerprint(), Accepted: secondSecret(d.secret), Hosts: unique(hosts),
		Cert: t.Cert, Key: t.Key, ClientCA: t.ClientCA, Revocations: t.Revocations, GeneratedDir: filepath.Join(dir, "data"),
		ReloadFailed: func(err error) {
			d.log.Warn("certificate files not reloaded", telemetry.KeyError, err, telemetry.KeyHint, "correct them; the last valid files stay in use")
		},
	})
	if err != nil {
		return hint.Add(err, "see proxy.tls_cert, proxy.tls_key, proxy.tls_client_ca and engine.options.ssl_crl")
	}
	d.ports = ports
	if witness {
		return nil
	}
	if err := ports.ServerFiles(filepath.Join(dir, tlsDir)); err != nil {
		return err
	}
	d.options = d.serverOptions(d.cfg)
	return nil
}

// serverOptions returns the options of a configuration that remain for mysqld, with the certificate that it
// presents to the proxy.
func (d *frontend) serverOptions(c *config.Config) map[string]string {
	options := config.ClientTLSOf(c).Options
	for option, name := range map[string]string{"ssl_ca": "ca.pem", "ssl_cert": "cert.pem", "ssl_key": "key.pem"} {
		options[option] = filepath.Join(filepath.Dir(c.SocketPath()), tlsDir, name)
	}
	return options
}

// secondSecret returns a certificate issuer for the client ports, based on the second cluster
// secret. The cluster has a second secret only while its secret is being rotated. At other times,
// the result is nil.
func secondSecret(s *identity.Secret) *pki.Source {
	if s.Second() == nil {
		return nil
	}
	return &pki.Source{Derive: s.Second().Derive, Cluster: s.Second().Fingerprint()}
}

// renew updates the certificates after the cluster's secrets have changed.
func (d *frontend) renew() {
	if err := d.ports.Renew(pki.Source{Derive: d.secret.Derive, Cluster: d.secret.Fingerprint()}, secondSecret(d.secret)); err != nil {
		d.log.Error("client port certificates not renewed", telemetry.KeyError, err, telemetry.KeyHint, "restart this node")
	}
	if _, err := os.Stat(d.authorityPath()); err == nil { // update ca.pem only if it exists; a missing file means that mysqld has not served clients yet
		d.writeCACertificate()
	}
}

func unique(list []string) []string {
	seen, out := map[string]bool{}, []string(nil)
	for _, s := range list {
		if s != "" && !seen[s] {
			seen[s] = true
			out = append(out, s)
		}
	}
	return out
}

// hopLabel is the key derivation label for the keys that members use when they forward client
// connections to each other.
const hopLabel = "proxy hop"

func (d *frontend) proofFor(addr string) []byte {
	id, _ := d.peers.MemberAt(addr)
	return d.keys.SigningKeyFor(id, hopLabel)
}

// predatesEncryption implements proxy.Options.PredatesEncryption. It does not wait for the cluster's
// version, or sessions between two upgraded members would remain unencrypted after the upgrade.
func (d *frontend) predatesEncryption(addr string) bool {
	if d.peers.AtLeast(release.V5) {
		return false
	}
	_, member := d.peers.MemberAt(addr)
	return member != nil && member.Release < release.V5
}

func (d *frontend) proofsOf(node uint64) [][]byte {
	return d.keys.VerificationKeysOf(paxos.NodeID(node), hopLabel)
}

// needsTLS reports whether a user's login requires TLS between the proxy and mysqld. If in doubt,
// it reports true.
func (d *frontend) needsTLS(ctx context.Context, user string) bool {
	needs, err := d.wantsTLS.Get(ctx, user)
	if err != nil {
		d.log.Debug("cannot determine whether an account requires TLS", telemetry.KeyError, err)
	}
	return needs
}

// clientCA returns the cluster's CA, unless this node presents a certificate that it has not signed.
func (d *frontend) clientCA(context.Context) (api.CA, error) {
	if d.ports.HasOwnCertificate() {
		return api.CA{}, api.Refused("other_ca", "this node presents a certificate that the cluster's CA has not signed",
			"give clients the CA of your own certificate; for one that mysqld has generated, that is "+d.authorityPath())
	}
	return api.CA{PEM: string(d.ports.Authority())}, nil
}

func (d *frontend) authorityPath() string {
	return filepath.Join(filepath.Dir(d.cfg.SocketPath()), "data", "ca.pem")
}

// writeCACertificate writes the cluster's CA certificate to ca.pem in mysqld's data directory,
// where MySQL users expect it. An existing file is kept, unless a crash has truncated it or it
// belongs to a previous cluster secret.
func (d *frontend) writeCACertificate() {
	path, whole := d.authorityPath(), d.ports.Authority()
	b, err := os.ReadFile(path)
	if err == nil && (bytes.Equal(b, whole) || (!bytes.HasPrefix(whole, b) && !pki.IsAuthority(b))) {
		return
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = os.WriteFile(path, whole, 0o644)
	}
	if err != nil {
		d.log.Warn("CA certificate for clients not written", telemetry.KeyError, err)
	}
}
