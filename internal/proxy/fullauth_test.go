package proxy

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
)

// separateNodes gives each node its own RSA key, as in a cluster, and a cache that learns nothing from the others.
func separateNodes(t *testing.T) func(*Options) {
	s := realMysqld(t)
	return func(opt *Options) {
		key, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			t.Fatal(err)
		}
		opt.Key = func() (*rsa.PrivateKey, error) { return key, nil }
		opt.Passwords = authcache.New()
		opt.Credentials = func(ctx context.Context, user string) ([]credential.Account, error) {
			return account.Credentials(ctx, s.DB, user)
		}
	}
}

// createAccount creates an account with access to the schema t until the end of the test.
func (s *realServer) createAccount(t *testing.T, user, clauses string) {
	s.exec(t, "CREATE USER "+user+"@localhost "+clauses)
	t.Cleanup(func() { s.exec(t, "DROP USER "+user+"@localhost") })
	s.exec(t, "GRANT ALL ON t.* TO "+user+"@localhost")
}

// dialWith logs in at a member with a copy of the client.
func (n *nodes) dialWith(t *testing.T, member int, c testClient, user, password string) *testClient {
	c.tb, c.conn = t, dial(t, n.all[member].rw)
	c.logIn(user, password)
	return &c
}

// reply returns the first packet of the response to a statement without a result set.
func (c *testClient) reply(statement string) []byte {
	c.tb.Helper()
	write(c.tb, c.conn, command(wire.ComQuery, statement))
	_, p := readPacket(c.tb, c.conn)
	return p
}

// Each of these logins succeeds only because the client sends the password itself.
func TestSessionMovesAfterFullAuthentication(t *testing.T) {
	n := startClaimingNodes(t, separateNodes(t))
	long := strings.Repeat("longer than the nonce ", 3)
	const lockable = " FAILED_LOGIN_ATTEMPTS 1 PASSWORD_LOCK_TIME 1"
	n.createAccount(t, "rotated", "IDENTIFIED BY 'first'"+lockable)
	n.exec(t, "ALTER USER rotated@localhost IDENTIFIED BY '"+long+"' RETAIN CURRENT PASSWORD")
	n.createAccount(t, "older", "IDENTIFIED WITH sha256_password BY 'first'"+lockable)
	n.exec(t, "ALTER USER older@localhost IDENTIFIED BY '"+long+"' RETAIN CURRENT PASSWORD")
	n.createAccount(t, "oldblank", "IDENTIFIED WITH sha256_password BY ''")
	logins := []struct {
		user, password string
		sha256         bool
	}{
		{"rotated", long, false}, {"rotated", "first", false},
		{"older", long, true}, {"older", "first", true}, {"oldblank", "", true},
	}
	clients := map[string]testClient{
		"TLS": {tls: true}, "RSA": {}, "cleartext": {cleartext: true},
		"TLS after a switch": {tls: true, plugin: wire.NativePassword}, "RSA after a switch": {plugin: wire.NativePassword},
	}
	type session struct {
		*testClient
		user string
	}
	sessions := map[string]session{}
	for member := range n.all {
		for how, client := range clients {
			client.scrambled = "wrong"
			for _, l := range logins {
				if l.sha256 && client.cleartext {
					continue // sha256_password does not trust a Unix socket
				}
				name := fmt.Sprintf("%s with %q and %s at member %d", l.user, l.password, how, member)
				sessions[name] = session{n.dialWith(t, member, client, l.user, l.password), l.user}
				first := "sha2"
				if l.sha256 {
					first = "old" // the proxy decides at the first login whether it uses TLS to the server
				}
				c := n.dialWith(t, member, client, first, first)
				c.changeUser(l.user, l.password)
				sessions[name+" after a change of user"] = session{c, l.user}
			}
		}
	}
	for _, s := range sessions {
		s.reply("SET @mine = 7")
	}
	for i, change := range []func(){n.drainAndFailOver, func() { n.failOver() }, n.drainAndFailOver} {
		n.flushAuthCache(t)
		change()
		for name, s := range sessions {
			if p := s.reply("DO 1"); p[0] != wire.MarkOK {
				t.Errorf("change %d, %s: %q", i, name, p)
				delete(sessions, name)
			} else if got := s.query("SELECT CONCAT(CURRENT_USER(), @mine)"); got[1:] != s.user+"@localhost7" {
				t.Errorf("change %d, %s: got %q", i, name, got)
			}
		}
	}
	for _, member := range n.all {
		records, _ := member.opt.Passwords.Records()
		for _, r := range records {
			if strings.HasPrefix(r.User, "old") {
				t.Errorf("the cache has a password of %s, which uses sha256_password", r.User)
			}
		}
	}
}

// A session moves only with the password that it has sent, although other sessions of its user have a valid one.
func TestFullAuthenticationLendsNoPassword(t *testing.T) {
	for _, plugin := range []string{wire.CachingSHA2, "sha256_password"} {
		t.Run(plugin, func(t *testing.T) {
			n := startNodes(t, separateNodes(t))
			n.createAccount(t, "web", "IDENTIFIED WITH "+plugin+" BY 'first' FAILED_LOGIN_ATTEMPTS 1 PASSWORD_LOCK_TIME 1")
			n.exec(t, "ALTER USER web@localhost IDENTIFIED BY 'second' RETAIN CURRENT PASSWORD")
			var current, discarded []*testClient
			for member := range n.all {
				client := testClient{scrambled: "wrong"}
				current = append(current, n.dialWith(t, member, client, "web", "second"))
				discarded = append(discarded, n.dialWith(t, member, client, "web", "first"))
				changed := n.dialWith(t, member, client, "web", "second")
				changed.changeUser("web", "first")
				discarded = append(discarded, changed)
			}
			n.exec(t, "ALTER USER web@localhost DISCARD OLD PASSWORD")
			n.switchOver(t)
			for _, c := range discarded {
				if p := c.reply("DO 1"); !strings.Contains(string(p), "has another password now") {
					t.Errorf("with the discarded password: %q", p)
				}
			}
			for _, c := range current {
				c.query("SELECT 1")
			}
			n.dialWith(t, n.master, testClient{}, "web", "second") // no failed login has locked the account
		})
	}
}

// A client that has the master's key in a file does not request one, so only a node with that key can read its password.
func TestFullAuthenticationWithKeyFromFile(t *testing.T) {
	s := realMysqld(t)
	key, err := s.key()
	if err != nil {
		t.Fatal(err)
	}
	started := 0
	n := startNodes(t, func(opt *Options) {
		if started++; started == 3 {
			opt.Key = func() (*rsa.PrivateKey, error) { return nil, os.ErrNotExist } // a witness
		}
	})
	client := testClient{scrambled: "wrong", key: &key.PublicKey}
	var readable, unreadable []*testClient
	for _, user := range []string{"sha2", "old"} {
		readable = append(readable, n.dialWith(t, 0, client, user, user), n.dialWith(t, 1, client, user, user))
		readable = append(readable, n.dialWith(t, 2, testClient{scrambled: "wrong"}, user, user))
		unreadable = append(unreadable, n.dialWith(t, 2, client, user, user))
	}
	n.switchOver(t)
	for _, c := range readable {
		c.query("SELECT 1")
	}
	for _, c := range unreadable {
		if p := c.reply("DO 1"); !strings.Contains(string(p), "request the server's public key") {
			t.Errorf("got %q", p)
		}
	}
}
