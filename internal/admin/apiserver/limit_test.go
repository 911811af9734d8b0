package apiserver

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// A client that never completes its request must not hold a connection indefinitely.
func TestSlowRequestBodyTimesOut(t *testing.T) {
	l, err := net.Listen("tcp", net.JoinHostPort(netlab.Loopback(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	cred := credentials(t, "a", 1)
	s := newServer(&fakeNode{}, Options{TLS: func() *tls.Config { return api.ServerTLS(cred) }})
	s.bodyTimeout = 300 * time.Millisecond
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
		for range retry.Every(ctx, s.bodyTimeout/20) {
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

func TestConnectionLimitClosesIdleConnectionsFirst(t *testing.T) {
	l := &limitedListener{held: map[string][]*limitedConn{}}
	open := func(host string, state http.ConnState) (c, excess *limitedConn) {
		pipe, _ := net.Pipe()
		c = &limitedConn{Conn: pipe, listener: l, host: host}
		if excess = l.add(c); excess != nil {
			excess.Close()
		}
		trackRequests(tls.Server(c, nil), state)
		return c, excess
	}
	for range api.MaxConnections - 1 {
		open("a", http.StateActive)
	}
	idle, _ := open("a", http.StateIdle)
	if _, excess := open("a", http.StateHijacked); excess != idle {
		t.Error("the idle connection is not replaced")
	}
	if c, excess := open("a", http.StateNew); excess != c {
		t.Error("the limit is exceeded, or a request is interrupted")
	}
	other, excess := open("b", http.StateNew)
	other.Close()
	if excess != nil || len(l.held) != 1 {
		t.Errorf("another address is refused or not released: %v", l.held)
	}
}
