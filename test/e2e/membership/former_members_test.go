package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/recovery/quorumloss"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// formerMember is a removed member, with the credentials and state that can be read from its data
// directory.
type formerMember struct {
	node    *drill.Node
	secret  *identity.Secret
	key     func() *identity.Key
	members paxos.Members // the membership before its removal
}

func newFormerMember(t *testing.T, n *drill.Node) *formerMember {
	t.Helper()
	cfg, err := config.Load(n.Config())
	if err != nil {
		t.Fatal(err)
	}
	f := &formerMember{node: n, key: identity.KeyIn(n.Dir())}
	if f.secret, err = identity.LoadSecret(cfg.Cluster.SecretFile); err != nil {
		t.Fatal(err)
	}
	log, err := quorumloss.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	f.members = log.Members
	if err := log.Close(); err != nil || f.key() == nil {
		t.Fatalf("the former member has no key, or its log is broken: %v", err)
	}
	return f
}

// credentialsFor returns credentials that claim the given node ID.
func (f *formerMember) credentialsFor(t *testing.T, id paxos.NodeID, key func() *identity.Key) *identity.Credentials {
	t.Helper()
	cred, err := f.secret.CredentialsWith(id, identity.CertOptions{Key: key})
	if err != nil {
		t.Fatal(err)
	}
	return cred
}

// checkFormerMemberRejected checks that a remaining member rejects a former member on every port,
// whichever identity the former member claims.
func checkFormerMemberRejected(t *testing.T, c *drill.Cluster, n *drill.Node) {
	t.Helper()
	f := newFormerMember(t, n)
	target := fixture.OtherNode(c, n)
	for _, m := range f.members.List {
		for _, key := range []func() *identity.Key{f.key, nil} {
			cred := f.credentialsFor(t, m.ID, key)
			who := fmt.Sprintf("as node %d, with its own key: %v", m.ID, key != nil)
			f.checkAdminPortRejects(t, who, target, cred)
			if int(m.ID) != target.ID {
				f.checkPeerPortRejects(t, who, target, cred, m)
			}
		}
		f.checkForwardingRejected(t, c, target, m.ID)
	}
	fixture.CheckRefused(t, c, "a former member knows the cluster secret", "token", "create", "--config", n.Config(), "--addr", target.Admin)
}

func (f *formerMember) checkAdminPortRejects(t *testing.T, who string, at *drill.Node, cred *identity.Credentials) {
	t.Helper()
	client := api.NewClient([]string{at.Admin}, api.ClientTLS(cred))
	defer client.Close()
	_, err := client.Status(fixture.Timeout(t, time.Minute))
	var refused *api.Error
	if !errors.As(err, &refused) || refused.Name != "former_secret" {
		t.Errorf("%s, the admin port answers %v", who, err)
	}
}

// nopHandler discards all messages.
type nopHandler struct{}

func (nopHandler) HandleMessages(paxos.NodeID, paxos.Group, []paxos.Message) {}
func (nopHandler) HandleApp(paxos.NodeID, []byte)                            {}

func (f *formerMember) checkPeerPortRejects(t *testing.T, who string, at *drill.Node, cred *identity.Credentials, m paxos.Member) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tr, err := transport.New(transport.Options{
		Node: m.ID, Listener: ln, Credentials: cred, Admit: func(transport.Hello) error { return nil },
		Self: func() transport.Hello { return transport.Hello{Cluster: f.members.Cluster, Log: m.Log} },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer tr.Close()
	if err := errors.Join(tr.Start(nopHandler{}), tr.SetPeers([]transport.Peer{{ID: paxos.NodeID(at.ID), Addr: at.Peer}})); err != nil {
		t.Fatal(err)
	}
	want := transport.Reason(transport.ErrWrongKey)
	if int(m.ID) == f.node.ID {
		want = transport.Reason(transport.ErrNotMember)
	}
	err = drill.Eventually(fixture.Timeout(t, time.Minute), func() error {
		p := tr.Status().Peers[0]                  // the only peer
		if p.Connected && int(m.ID) != f.node.ID { // a just-removed member is allowed to connect under its own ID, so that it can learn of its removal
			t.Fatalf("%s, the peer port accepts the connection", who)
		}
		if p.Reason != want {
			return fmt.Errorf("%s: %s", p.Reason, p.LastError)
		}
		return nil
	})
	if err != nil {
		t.Errorf("%s, the peer port answers %v, want %s", who, err, want)
	}
}

// checkForwardingRejected makes the former member's proxy forward a client connection to a
// remaining member, under the given member ID. The remaining member must refuse the connection
// instead of trusting the client address that the proxy sends.
func (f *formerMember) checkForwardingRejected(t *testing.T, c *drill.Cluster, at *drill.Node, id paxos.NodeID) {
	t.Helper()
	ports, err := pki.New(pki.Options{Derive: f.secret.Derive})
	if err != nil {
		t.Fatal(err)
	}
	p, err := proxy.New(proxy.Options{
		TLS:    ports,
		Socket: filepath.Join(t.TempDir(), "none"), Node: uint64(id), HoldLimit: 10 * time.Second,
		SigningKeyFor: func(string) []byte { return f.secret.Derive("proxy hop") },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = p.ServeRW(ln) }()
	p.SetRoute(proxy.Remote(at.RW))
	db, err := c.Open(ln.Addr().String(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	want := fmt.Sprintf("the sender is not member %d of this cluster", id)
	if err := db.PingContext(fixture.Timeout(t, time.Minute)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("a client that it forwards as node %d is answered with %v", id, err)
	}
}

// checkJoinRequiresToken checks that a new node needs a join token after a member has been removed.
// The cluster secret alone must no longer suffice, because the removed member knows it.
func checkJoinRequiresToken(t *testing.T, c *drill.Cluster, id int, want string) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	secret := filepath.Join(filepath.Dir(c.Nodes[0].Config()), "cluster.secret")
	s := newForeignNode(t, id, "", secret)
	end := s.run(t, "join", "--role", "witness", "--seed", c.Nodes[0].Admin)
	fixture.AwaitProblem(t, "a node with only the secret", s.problems, "former_secret", "a former member knows the cluster secret")
	end()

	n, err := c.Add(id)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(secret)
	if err == nil {
		err = os.WriteFile(filepath.Join(filepath.Dir(secret), fmt.Sprintf("node%d.secret", id)), text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	token, err := c.Run(ctx, "token", "create")
	if err == nil {
		err = n.Join(token, "--role", "witness")
	}
	if err != nil {
		t.Fatal(err)
	}
	n.Witness = true
	fixture.AwaitMembers(t, c, want)
	if _, err := c.Run(context.WithoutCancel(ctx), "status", "--config", n.Config(), "--addr", c.Nodes[0].Admin); err != nil {
		t.Errorf("an existing member rejects the new member's request: %v", err)
	}
}
