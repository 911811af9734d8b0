package netlab

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"
)

// dial connects from a party to a port of a node.
func (p *peers) dial(from, to, port int, timeout time.Duration) error {
	dial := func() error {
		conn, err := net.DialTimeout("tcp4", net.JoinHostPort(p.lab.ClientAddr(to), strconv.Itoa(port)), timeout)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	if from == Client {
		return dial()
	}
	return p.lab.Within(from, dial)
}

func TestBlockDropsOnlyOnePortForOneParty(t *testing.T) {
	p := newPeers(t)
	for _, addr := range []string{":3306", ":3307"} {
		var l net.Listener
		if err := p.lab.Within(2, func() (err error) { l, err = net.Listen("tcp4", addr); return err }); err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
	for blocked, other := range map[int]int{1: Client, Client: 1} {
		if err := p.lab.BlockPort(Block{From: blocked, To: 2, Port: 3306}); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(p.dial(blocked, 2, 3307, time.Minute), p.dial(other, 2, 3306, time.Minute)); err != nil {
			t.Errorf("the block of party %d affects other connections: %v", blocked, err)
		}
		var failure net.Error
		if err := p.dial(blocked, 2, 3306, 200*time.Millisecond); !errors.As(err, &failure) || !failure.Timeout() {
			t.Errorf("the packets of party %d are not dropped silently: %v", blocked, err)
		}
		if err := errors.Join(p.lab.Heal(), p.dial(blocked, 2, 3306, time.Minute)); err != nil {
			t.Errorf("the block of party %d remains: %v", blocked, err)
		}
	}
}

func TestEachNodeUsesItsOwnNameServers(t *testing.T) {
	lab := newPeers(t).lab
	before, _ := os.ReadFile("/etc/resolv.conf")
	names, err := lab.ServeNames(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer names.Close()
	resolves := func(node int) bool {
		done := make(chan []byte)
		go func() {
			var out []byte
			_ = names.Within(node, func() (err error) { out, err = exec.Command("getent", "hosts", HostName(2)).Output(); return err })
			done <- out
		}()
		return strings.HasPrefix(string(<-done), lab.ClientAddr(2)+" ")
	}
	names.Servers(1)[0].Set(Zone{Failing: true})
	if !resolves(1) {
		t.Error("the second name server is not used")
	}
	names.Servers(1)[1].Set(Zone{})
	if resolves(1) || !resolves(2) {
		t.Error("the fault does not affect exactly one node")
	}
	names.Heal()
	if !resolves(1) {
		t.Error("the fault remains")
	}
	if after, _ := os.ReadFile("/etc/resolv.conf"); string(after) != string(before) {
		t.Error("the resolver of this process has changed")
	}
}

func TestTruncatedQueriesGetNoResponse(t *testing.T) {
	query := []byte("id\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x03db1\x00\x00\x01\x00\x01")
	for n := range len(query) + 1 {
		if responds := new(Zone).respond(query[:n]) != nil; responds != (n == len(query)) {
			t.Errorf("%d of %d bytes: response: %v", n, len(query), responds)
		}
	}
}
