package membership

import (
	"context"
	"crypto/tls"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// autoNode is a node that is configured only by environment variables, and knows only the host
// addresses of the other nodes.
type autoNode struct {
	t                *testing.T
	dir, rw, adminAt string
	env              []string
	process          *launch.Process
}

const autoPassword = "first password"

func autoNodes(t *testing.T) ([]*autoNode, []string) {
	dir := fixture.TempDir(t)
	secret, password := filepath.Join(dir, "secret"), filepath.Join(dir, "password")
	_, err := identity.CreateSecret(secret)
	fixture.NoError(t, err)
	fixture.NoError(t, os.Chmod(secret, 0o440))
	fixture.NoError(t, os.WriteFile(password, []byte(autoPassword), 0o600))
	own := netlab.Loopback()
	ports, err := netlab.FreePorts(own, 4)
	fixture.NoError(t, err)
	var hosts []string
	for i := range 3 {
		ip := net.ParseIP(own).To4()
		ip[1] += byte(63 * i) // use address ranges that netlab.Loopback never returns, to avoid conflicts
		hosts = append(hosts, ip.String())
	}
	var nodes []*autoNode
	for i, host := range hosts {
		at := func(i int) string { return net.JoinHostPort(host, strconv.Itoa(ports[i])) }
		n := &autoNode{t: t, dir: filepath.Join(dir, fmt.Sprint("node", i)), rw: at(0), adminAt: at(3)}
		n.env = append(os.Environ(), "PHXSQL_NODE_DATA_DIR="+n.dir, "PHXSQL_CLUSTER_SECRET_FILE="+secret,
			"PHXSQL_BOOTSTRAP_MEMBERS="+strings.Join(hosts, ","), "PHXSQL_BOOTSTRAP_PASSWORD_FILE="+password,
			"PHXSQL_BOOTSTRAP_CREATE_UNTIL="+time.Now().Add(time.Hour).Format(time.RFC3339),
			"PHXSQL_LISTEN_RW="+at(0), "PHXSQL_LISTEN_RO="+at(1), "PHXSQL_LISTEN_PEER="+at(2), "PHXSQL_LISTEN_ADMIN="+at(3),
			"PHXSQL_ENGINE_BUFFER_POOL_SIZE="+drill.SmallBufferPool, "PHXSQL_CONSENSUS_LEASE=2s", "PHXSQL_PORT=tcp://"+at(0))
		t.Cleanup(n.kill)
		nodes = append(nodes, n)
	}
	return nodes, hosts
}

// startBlank deletes the node's data, and starts the node without a configured node ID. Except in
// the long suite, the node gets an already initialized MySQL data directory, to save CPU time. This
// state is realistic: a node has the same files after a crash just before it creates a cluster.
func (n *autoNode) startBlank() {
	fixture.NoError(n.t, os.RemoveAll(n.dir))
	if !testenv.Long() {
		fixture.NoError(n.t, datadir.BeginCreation(n.dir))
		fixture.NoError(n.t, datadir.Claim(n.dir, 1))
		fixture.NoError(n.t, (mysqltest.Template{Engine: fixture.Engine}).SeedNode(n.t.Context(), filepath.Join(n.dir, drill.DataPart)))
	}
	n.start()
}

func (n *autoNode) start() {
	var err error
	n.process, err = launch.Start(launch.Command{Program: fixture.Program, Args: []string{"server"}, Env: n.env, LogFile: n.dir + ".log"})
	fixture.NoError(n.t, err)
}

func (n *autoNode) kill() { n.process.Kill() }

func (n *autoNode) run(args ...string) ([]byte, error) {
	cmd := exec.CommandContext(fixture.Timeout(n.t, 2*time.Minute), fixture.Program, args...)
	cmd.Env = n.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return out, err
}

// await waits until the response of a health probe contains the given text.
func (n *autoNode) await(path, text string) {
	n.t.Helper()
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer client.CloseIdleConnections()
	testenv.EventuallyNil(n.t, path+" of "+n.dir, func() error {
		resp, err := client.Get("https://" + n.adminAt + path)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), text) {
			return fmt.Errorf("want %s, got %s", text, body)
		}
		return nil
	})
}

func (n *autoNode) query(q string) (count int) {
	n.t.Helper()
	db, err := sql.Open("mysql", "app:"+autoPassword+"@tcp("+n.rw+")/?tls=preferred&multiStatements=true")
	fixture.NoError(n.t, err)
	defer db.Close()
	fixture.NoError(n.t, db.QueryRowContext(context.Background(), q).Scan(&count))
	return count
}

// awaitOutdatedLists is like awaitVoters, for voters whose only problem is that their own configurations
// still list other hosts.
func awaitOutdatedLists(t *testing.T, nodes []*autoNode, want ...paxos.NodeID) {
	t.Helper()
	for _, n := range nodes {
		n.await("/readyz", `"ok":true`)
	}
	testenv.EventuallyNil(t, "the outdated member lists", func() error {
		out, err := nodes[0].run("status", "-o", "json")
		if err != nil {
			return err
		}
		var st api.Status
		fixture.NoError(t, json.Unmarshal(out, &st))
		outdated := func(m api.MemberStatus, id paxos.NodeID) bool {
			return m.ID == id && m.Role == "voter" && m.State.Steady() && len(m.Problems) == 1 && m.Problems[0].Name == "outdated_member_list"
		}
		if len(st.Problems) > 0 || !slices.EqualFunc(st.Members, want, outdated) {
			return fmt.Errorf("want the members %v: %s", want, out)
		}
		return nil
	})
}

// awaitVoters waits until the given nodes are ready, and the cluster consists of exactly the voters
// with the given IDs. It returns the cluster ID.
func awaitVoters(t *testing.T, nodes []*autoNode, want ...paxos.NodeID) string {
	t.Helper()
	for _, n := range nodes {
		n.await("/readyz", `"ok":true`)
	}
	var st api.Status
	testenv.EventuallyNil(t, "the members", func() error {
		out, err := nodes[0].run("status", "--exit-code", "-o", "json")
		if err != nil {
			return err
		}
		fixture.NoError(t, json.Unmarshal(out, &st))
		if !slices.EqualFunc(st.Members, want, func(m api.MemberStatus, id paxos.NodeID) bool { return m.ID == id && m.Role == "voter" }) {
			return fmt.Errorf("want the voters %v: %s", want, out)
		}
		return nil
	})
	return st.Cluster
}

func TestNodesFormClusterAndReplaceLostMembersAutomatically(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	nodes, hosts := autoNodes(t)
	a := nodes[0]
	b := nodes[1]
	c := nodes[2]
	useSQLFile(t, nodes, windowsSQL)
	a.startBlank()
	b.startBlank()
	a.await("/readyz", "hosts_unreachable")
	a.await("/livez", `"ok":true`)
	c.startBlank()
	cluster := awaitVoters(t, nodes, 1, 2, 3)
	if b.query("SELECT COUNT(*) FROM d.t WHERE note = '一;'") != 1 {
		t.Fatal("the nodes are ready, but the row of the SQL file is missing")
	}

	// Start two of the three hosts with empty disks. Although they are a majority of the hosts,
	// they must not create a new cluster, whether the third host is down or up.
	for _, n := range nodes {
		n.kill()
	}
	fixture.NoError(t, os.Rename(b.dir, b.dir+".detached"))
	fixture.NoError(t, os.RemoveAll(a.dir))
	a.start()
	b.start()
	a.await("/readyz", "hosts_unreachable")
	c.start()
	a.await("/readyz", "no_leader")
	b.await("/readyz", "no_leader")
	c.await("/readyz", `"ok":false`)

	// Restore one of the two lost disks, which gives the cluster a quorum again. The node whose
	// disk is still lost must join under a new ID, and replace the member that it used to be.
	a.kill()
	b.kill()
	fixture.NoError(t, os.RemoveAll(b.dir))
	fixture.NoError(t, os.Rename(b.dir+".detached", b.dir))
	b.start()
	a.startBlank()
	if now := awaitVoters(t, nodes, 2, 3, 101); now != cluster || a.query("SELECT COUNT(*) FROM d.t") != 1 {
		t.Fatalf("cluster %s, formerly %s, or it does not have exactly one row", now, cluster)
	}

	if !testenv.Long() {
		return
	}
	_, err := a.run("member", "set", strings.Join(hosts[:2], ","))
	fixture.NoError(t, err)
	awaitOutdatedLists(t, nodes[:2], 2, 101)
	c.await("/readyz", `"ok":false`)
	_, err = a.run("member", "set", strings.Join(hosts, ","))
	fixture.NoError(t, err)
	awaitVoters(t, nodes, 2, 101, 103)
	testenv.Eventually(t, "the former data to be deleted", func() bool { return !datadir.HasFormer(c.dir) })
}
