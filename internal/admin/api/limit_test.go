package api

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/netlab"
	"github.com/phxsql/phxsql/internal/platform/ticks"
)

// A client that never ends its request held a connection for ever.
func TestABodyThatTricklesIsGivenUp(t *testing.T) {
	l, err := net.Listen("tcp", net.JoinHostPort(netlab.Loopback(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	cred := credentials(t, "a", 1)
	s := NewServer(ServerOptions{Node: &fakeNode{}, TLS: func() *tls.Config { return ServerTLS(cred) }})
	s.body = 300 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Serve(ctx, l) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	c, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := io.WriteString(c, "POST /v1/join HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n{"); err != nil {
		t.Fatal(err)
	}
	stop := time.AfterFunc(time.Minute, func() { c.Close() })
	defer stop.Stop()
	go func() {
		for range ticks.Every(ctx, s.body/20) {
			if _, err := io.WriteString(c, " "); err != nil {
				return
			}
		}
	}()
	answer, err := io.ReadAll(c)
	if !strings.Contains(string(answer), " 400 ") || errors.Is(err, net.ErrClosed) {
		t.Errorf("%q, %v", answer, err)
	}
}

// One address cannot take all connections; others still get through.
func TestOneAddressHoldsSoManyConnections(t *testing.T) {
	l := &sharedListener{held: map[string]int{}}
	for range maxConns {
		if !l.take("203.0.113.9", 1) {
			t.Fatal("refused too early")
		}
	}
	if l.take("203.0.113.9", 1) || !l.take("192.0.2.1", 1) {
		t.Error("the limit is not that of one address")
	}
	l.take("203.0.113.9", -1)
	l.take("192.0.2.1", -1)
	if !l.take("203.0.113.9", 1) || len(l.held) != 1 {
		t.Errorf("room is not given back: %v", l.held)
	}
}
