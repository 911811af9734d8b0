package paxos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/netlab"
)

// These ports are the same for every node, because each node has its own network namespace.
const (
	peerPort   = 7400
	clientPort = 7500
)

// cluster is a set of processes of the kv sample, each in its own network namespace.
type cluster struct {
	t     *testing.T
	dir   string
	lab   *netlab.Lab
	nodes []*process
}

// process is the process of one node. Nodes are numbered from 1.
type process struct {
	c      *cluster
	id     int
	cmd    *exec.Cmd
	exited chan struct{}
}

func newCluster(t *testing.T, nodes int) *cluster {
	t.Helper()
	testenv.NotShort(t)
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	dir, err := os.MkdirTemp("", "phxkv")
	if err != nil {
		t.Fatal(err)
	}
	lab, err := netlab.New(nodes)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, dir: dir, lab: lab}
	t.Cleanup(c.close)
	for id := 1; id <= nodes; id++ {
		c.nodes = append(c.nodes, &process{c: c, id: id})
	}
	for _, p := range c.nodes {
		p.start()
	}
	return c
}

func (c *cluster) close() {
	for _, p := range c.nodes {
		if p.cmd != nil {
			p.kill()
		}
	}
	c.lab.Close()
	if c.t.Failed() {
		c.t.Logf("the nodes' files are in %s\n%s", c.dir, c.logTails())
		return
	}
	os.RemoveAll(c.dir)
}

func (c *cluster) addrs(of func(int) string, port int) string {
	var list []string
	for _, p := range c.nodes {
		list = append(list, fmt.Sprintf("%s:%d", of(p.id), port))
	}
	return strings.Join(list, ",")
}

// url returns the node's client address.
func (p *process) url() string {
	return fmt.Sprintf("http://%s:%d", p.c.lab.ClientAddr(p.id), clientPort)
}

func (p *process) start() {
	p.c.t.Helper()
	log, err := os.OpenFile(filepath.Join(p.c.dir, fmt.Sprintf("node%d.log", p.id)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		p.c.t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(program, "-v", "-node", fmt.Sprint(p.id), "-dir", p.c.dir, "-snapshot", "40", "-keep", "60",
		"-peers", p.c.addrs(p.c.lab.PeerAddr, peerPort), "-http", p.c.addrs(p.c.lab.ClientAddr, clientPort))
	cmd.Stdout, cmd.Stderr = log, log
	if err := p.c.lab.Within(p.id, cmd.Start); err != nil {
		p.c.t.Fatal(err)
	}
	p.cmd, p.exited = cmd, make(chan struct{})
	go func(done chan struct{}) {
		_ = cmd.Wait() // the process ends by being killed, so an error is expected
		close(done)
	}(p.exited)
}

// kill kills the process, which simulates a crash.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // the process may have exited already; in that case, its log has the reason
	<-p.exited
	p.cmd = nil
}

func (p *process) signal(s syscall.Signal) {
	if err := p.cmd.Process.Signal(s); err != nil {
		p.c.t.Errorf("signal node %d: %v", p.id, err)
	}
}

func (p *process) link(up bool) {
	if err := p.c.lab.SetPeerLink(p.id, up); err != nil {
		p.c.t.Error(err)
	}
}

// status is the status that a node reports.
type status struct {
	Leader   int    `json:"leader"`
	Leads    bool   `json:"leads"`
	Chosen   uint64 `json:"chosen"`
	Applied  uint64 `json:"applied"`
	Restored int    `json:"restored"`
}

func (p *process) status() (status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url()+"/", nil)
	if err != nil {
		return status{}, err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return status{}, err
	}
	defer resp.Body.Close()
	var s status
	return s, json.NewDecoder(resp.Body).Decode(&s)
}

// leader waits until a node is the leader, and returns it.
func (c *cluster) leader() *process {
	c.t.Helper()
	var lead *process
	testenv.EventuallyNil(c.t, "leader", func() error {
		for _, p := range c.nodes {
			if s, err := p.status(); err == nil && s.Leads {
				lead = p
				return nil
			}
		}
		return errors.New("there is no leader")
	})
	return lead
}

// other returns the k-th node after p, wrapping around.
func (c *cluster) other(p *process, k int) *process { return c.nodes[(p.id-1+k)%len(c.nodes)] }

// awaitCaughtUp waits until every node responds and has applied all entries that the leader had
// chosen.
func (c *cluster) awaitCaughtUp() {
	c.t.Helper()
	testenv.EventuallyNil(c.t, "all nodes to catch up", func() error {
		var want uint64
		for _, p := range c.nodes {
			s, err := p.status()
			if err != nil {
				return fmt.Errorf("node %d: %w", p.id, err)
			}
			if s.Leads {
				want = s.Chosen
			}
		}
		for _, p := range c.nodes {
			s, err := p.status()
			if err != nil {
				return fmt.Errorf("node %d: %w", p.id, err)
			}
			if want == 0 || s.Applied < want {
				return fmt.Errorf("node %d has applied %d of %d entries", p.id, s.Applied, want)
			}
		}
		return nil
	})
}

func (c *cluster) logTails() string {
	var b strings.Builder
	for _, p := range c.nodes {
		text, _ := os.ReadFile(filepath.Join(c.dir, fmt.Sprintf("node%d.log", p.id)))
		fmt.Fprintf(&b, "--- node %d\n%s\n", p.id, text[max(0, len(text)-1500):])
	}
	return string(bytes.ToValidUTF8([]byte(b.String()), nil))
}
