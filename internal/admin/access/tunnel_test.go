package access

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

var sshd = flag.String("sshd", "", "absolute path of OpenSSH's server, for the test of tunnels")

// sshConfig returns a configuration whose hosts run sshd on a pipe. Each login on "up" adds a byte to
// the file logins.
func sshConfig(t *testing.T) (config, logins string) {
	t.Helper()
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	config = filepath.Join(dir, "config")
	logins = filepath.Join(dir, "logins")
	server := fmt.Sprintf("%s -i -f /dev/null -h %s -o AuthorizedKeysFile=%[2]s.pub -o StrictModes=no", *sshd, key)
	text := fmt.Sprintf(`IdentityFile %s
UserKnownHostsFile /dev/null
StrictHostKeyChecking no
BatchMode yes
RemoteCommand tmux
ControlMaster auto
ControlPersist yes
Host down
  ProxyCommand false
Host up
  ProxyCommand sh -c 'echo >>%s; exec %s'
Host hardened
  ProxyCommand %[3]s -o AllowTcpForwarding=no
`, key, logins, server)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return config, logins
}

func TestTunnel(t *testing.T) {
	if *sshd == "" {
		testenv.RunBy(t, "test-tunnel")
	}
	config, logins := sshConfig(t)
	member := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"cluster": "reached"}`)
	}))
	defer member.Close()
	stopped := httptest.NewServer(nil)
	stopped.Close()
	through := func(destinations ...string) (*api.Client, *Tunnel) {
		addrs := []string{stopped.Listener.Addr().String(), member.Listener.Addr().String()}
		c := api.NewClient(addrs, member.Client().Transport.(*http.Transport).TLSClientConfig)
		tunnel := &Tunnel{ssh: SSH{Config: config, Destinations: destinations}}
		c.UseTunnel(tunnel)
		t.Cleanup(tunnel.Close)
		t.Cleanup(c.Close)
		return c, tunnel
	}

	c, tunnel := through("down", "up")
	for round := 1; round <= 2; round++ {
		var requests sync.WaitGroup
		for range 20 {
			requests.Go(func() {
				if st, err := c.Status(t.Context()); err != nil || st.Cluster != "reached" {
					t.Errorf("status: %q, %v", st.Cluster, err)
				}
			})
		}
		requests.Wait()
		if count, err := os.ReadFile(logins); len(count) != round {
			t.Fatalf("%d logins after round %d (%v)", len(count), round, err)
		}
		// ssh must exit when its input ends, as it does when the command is killed.
		login := tunnel.current.Load()
		c.Close()
		_ = login.input.Close()
		testenv.Eventually(t, "ssh exits", login.ended.Load)
		if _, err := os.Stat(login.socket); err == nil {
			t.Error("the control socket remains")
		}
	}

	for destination, want := range map[string]string{"down": "log in with SSH: down", "hardened": "TCP forwarding"} {
		c, _ := through(destination)
		if _, err := c.Status(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("through %s: %v", destination, err)
		}
	}
}
