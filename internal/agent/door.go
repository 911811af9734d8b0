package agent

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/membership"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/mysql/clientaddr"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/internal/proxy/header"
	"github.com/phxsql/phxsql/paxos"
)

// door is what the client ports need besides the proxy: certificates, the passwords of
// earlier logins, and the way to show the server the clients' addresses.
type door struct {
	cfg       *config.Config
	secret    *identity.Secret
	log       *slog.Logger
	peers     *peers.Peers
	db        *mysqld.Server
	transport *transport.Transport
	keys      *membership.Keys

	ports     *pki.Ports        // nil: TLS goes through to the server
	options   map[string]string // of the server
	passwords *authcache.Cache  // nil: none are kept
	reseal    chan struct{}     // has their file written with another secret
	addresses *clientaddr.Addresses
	visits    *visitLog
	shows     atomic.Bool // the cluster's setting: the server sees the clients' addresses
}

// open makes everything that the server's start needs.
func (d *door) open(advertised config.Addresses, witness bool) error {
	if err := d.openTLS(advertised, witness); err != nil || witness {
		return err
	}
	var err error
	d.addresses, err = clientaddr.New()
	return err
}

// join names the parts of the node that came later than the server's start.
func (d *door) join(db *mysqld.Server, p *peers.Peers, t *transport.Transport, k *membership.Keys) {
	d.db, d.peers, d.transport, d.keys, d.reseal = db, p, t, k, make(chan struct{}, 1)
	d.visits = newVisitLog(filepath.Join(d.cfg.Node.DataDir, "clients.log"), d.cfg.Node.ID, d.log, func(addr string) paxos.NodeID {
		id, _ := d.behind(addr)
		return id
	})
	d.openPasswords()
}

// complete adds the door's part to the proxy's options.
func (d *door) complete(o *proxy.Options) {
	o.TLS, o.NeedsTLS, o.Passwords, o.Member = d.security(), d.needsTLS, d.passwords, d.member
	o.Visits = d.visits.note
	o.Peer = d.peer
	o.Inspector, o.Trackers = d.db.Sessions, trackerSettings(d.options)
	o.Trusted, _ = d.cfg.Proxy.Trusted() // checked with the configuration
	if d.addresses != nil {
		o.DialServer = d.dial
	}
}

// prepare completes the configuration of the server.
func (d *door) prepare(c *mysqld.Config) {
	c.Options = d.options
	if d.addresses != nil {
		c.Clients, c.Wrap = d.addresses.Server(), d.addresses.Wrap
	}
}

// tlsFolder is where, beside the server's data, the certificate lies that it shows the
// proxy.
const tlsFolder = "tls"

// openTLS decides where the TLS of clients ends. The options of the server that are about
// clients' TLS are the proxy's from now on. With options that it cannot fulfil, such as
// lists of revoked certificates, TLS goes through to the server as it is.
func (d *door) openTLS(advertised config.Addresses, witness bool) error {
	dir := filepath.Dir(d.cfg.SocketPath())
	t := config.ClientTLSOf(d.cfg)
	if d.options = t.Options; t.ServerOption != "" {
		d.log.Info("client TLS is terminated by the server", telemetry.KeyReason, "engine.options."+t.ServerOption+" is set")
		return withdrawAuthority(dir)
	}
	var lowest, highest uint16
	if t.Versions != nil {
		lowest, highest = versions(*t.Versions)
	}
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	for _, addr := range []string{advertised.RW, advertised.RO} {
		if h, _, err := net.SplitHostPort(addr); err == nil {
			hosts = append([]string{h}, hosts...)
		}
	}
	if h, err := os.Hostname(); err == nil {
		hosts = append(hosts, h)
	}
	ports, err := pki.New(pki.Options{
		Derive: d.secret.Derive, Cluster: d.secret.Fingerprint(), Accepted: accepted(d.secret), Hosts: unique(hosts),
		Lowest: lowest, Highest: highest, Cert: t.Cert, Key: t.Key, ClientCA: t.ClientCA, Made: filepath.Join(dir, "data"),
	})
	if err != nil {
		return hint.Add(err, "see proxy.tls_cert, proxy.tls_key and proxy.tls_client_ca")
	}
	if witness {
		d.ports = ports
		return nil
	}
	files := filepath.Join(dir, tlsFolder)
	if err := ports.ServerFiles(files); err != nil {
		return err
	}
	if d.options == nil {
		d.options = map[string]string{}
	}
	for option, name := range map[string]string{"ssl_ca": "ca.pem", "ssl_cert": "cert.pem", "ssl_key": "key.pem"} {
		d.options[option] = filepath.Join(files, name)
	}
	d.ports = ports
	return nil
}

// accepted is the cluster's second secret for the certificates of client ports.
func accepted(s *identity.Secret) *pki.Source {
	if s.Second() == nil {
		return nil
	}
	return &pki.Source{Derive: s.Second().Derive, Cluster: s.Second().Fingerprint()}
}

// renew goes by the cluster's present secrets.
func (d *door) renew() {
	if d.ports != nil {
		if err := d.ports.Renew(pki.Source{Derive: d.secret.Derive, Cluster: d.secret.Fingerprint()}, accepted(d.secret)); err != nil {
			d.log.Error("client port certificates not renewed", telemetry.KeyError, err, telemetry.KeyHint, "restart this node")
		}
		if _, err := os.Stat(d.authorityPath()); err == nil { // else the server has not served yet
			d.publishAuthority()
		}
	}
	select {
	case d.reseal <- struct{}{}:
	default: // it is due already
	}
}

// versions reads mysqld's list of TLS versions; zero is no limit.
func versions(list string) (lowest, highest uint16) {
	for name := range strings.SplitSeq(list, ",") {
		v := map[string]uint16{"tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}[strings.ToLower(strings.TrimSpace(name))]
		if v == 0 {
			continue // mysqld has no older ones any more
		}
		if lowest == 0 || v < lowest {
			lowest = v
		}
		highest = max(highest, v)
	}
	return lowest, highest
}

// withdrawAuthority undoes publishAuthority: a server that is to make its own certificates
// makes none beside a file of that name.
func withdrawAuthority(dir string) error {
	path := filepath.Join(dir, "data", "ca.pem")
	if b, err := os.ReadFile(path); err == nil && pki.IsAuthority(b) {
		return os.Remove(path)
	}
	return nil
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

// security is the proxy's view of the certificates; nil where TLS goes through.
func (d *door) security() proxy.Security {
	if d.ports == nil {
		return nil
	}
	return d.ports
}

// peer implements proxy.Options.Peer.
func (d *door) peer(addr string) (v header.Version, passesTLS bool) {
	switch _, an := d.behind(addr); {
	case an == nil:
	case an.DrainNotices:
		return header.Notices, !an.EndsTLS
	case !an.EndsTLS:
		return header.Plain, true
	case an.TellsPlace:
		return header.Positions, false
	}
	return header.Markers, false
}

// behind is the member whose read-write port is at an address, and what it has announced; nil if there
// is none.
func (d *door) behind(addr string) (paxos.NodeID, *peers.Announcement) {
	for _, p := range d.transport.Status().Peers {
		found, _ := d.peers.RWAddr(p.ID)
		if an, _, ok := d.peers.Get(p.ID, time.Now()); ok && (an.Member.RWAddr == addr || found == addr) {
			return p.ID, &an
		}
	}
	return 0, nil
}

// hopLabel is the use of the keys with which members forward clients to each other.
const hopLabel = "proxy hop"

func (d *door) proofFor(addr string) []byte {
	id, _ := d.behind(addr)
	return d.keys.ProofFor(id, hopLabel)
}

func (d *door) proofsOf(node uint64) [][]byte { return d.keys.ProofsOf(paxos.NodeID(node), hopLabel) }

// needsTLS asks the local server whether a login needs TLS up to it. When in doubt it does.
func (d *door) needsTLS(ctx context.Context, user string) bool {
	needs, err := d.db.Accounts.WantsTLS(ctx, user)
	if err != nil {
		d.log.Debug("cannot determine whether an account requires TLS", telemetry.KeyError, err)
	}
	return needs
}

func (d *door) authorityPath() string {
	return filepath.Join(filepath.Dir(d.cfg.SocketPath()), "data", "ca.pem")
}

// publishAuthority puts the certificate of the cluster's authority where users look for
// it: a server that makes its own certificates leaves it there. Another file of that name
// stays, unless it is one that a crash has cut short, or from before the cluster's secret changed.
func (d *door) publishAuthority() {
	if d.ports == nil {
		return
	}
	path, whole := d.authorityPath(), d.ports.Authority()
	b, err := os.ReadFile(path)
	if err == nil && (bytes.Equal(b, whole) || !bytes.HasPrefix(whole, b) && !pki.IsAuthority(b)) {
		return
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = os.WriteFile(path, whole, 0o644)
	}
	if err != nil {
		d.log.Warn("CA certificate for clients not written", telemetry.KeyError, err)
	}
}
