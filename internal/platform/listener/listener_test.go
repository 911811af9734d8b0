package listener

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// serve adds a listener that sends one byte to each client.
func serve(t *testing.T, g *Group) (addr string) {
	var options net.ListenConfig
	options.SetMultipathTCP(false)
	var l net.Listener
	port := 21000
	testenv.EventuallyNil(t, "a fixed port is free", func() (err error) {
		port++
		l, err = options.Listen(t.Context(), "tcp", "127.0.0.77:"+strconv.Itoa(port))
		return err
	})
	l, err := g.Add(l)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	t.Cleanup(func() { l.Close() })
	running.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			c.Write([]byte{1})
			c.Close()
		}
	})
	return l.Addr().String()
}

func needsDelay(t *testing.T) {
	t.Helper()
	var g Group
	serve(t, &g)
	if errors.Is(g.Set(Delay), syscall.EPERM) {
		t.Skip("on this kernel, filters on TCP sockets need privileges")
	}
}

func visit(addr string, limit time.Duration) error {
	c, err := net.DialTimeout("tcp", addr, limit)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = io.ReadFull(c, make([]byte, 1))
	return err
}

func TestEachModeCanFollowEachOther(t *testing.T) {
	needsDelay(t)
	var g Group
	g.Set(Refuse)
	addr := serve(t, &g)
	for _, mode := range []Mode{Refuse, Accept, Delay, Accept, Refuse, Delay, Refuse, Accept, Refuse} {
		if err := g.Set(mode); err != nil {
			t.Fatal(err)
		}
		if mode == Delay {
			err := visit(addr, 50*time.Millisecond)
			if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() {
				t.Errorf("a delayed connection: %v", err)
			}
		} else if err := visit(addr, time.Minute); !errors.Is(err, map[Mode]error{Refuse: syscall.ECONNREFUSED}[mode]) {
			t.Errorf("mode %d: %v", mode, err)
		}
	}
}

func TestConnectionIsServedOrRefused(t *testing.T) {
	needsDelay(t)
	var g Group
	var clients sync.WaitGroup
	var served atomic.Int64
	addr := serve(t, &g)
	for range 16 {
		clients.Go(func() {
			err := visit(addr, time.Minute)
			for ; err == nil; err = visit(addr, time.Minute) {
				served.Add(1)
			}
			if !errors.Is(err, syscall.ECONNREFUSED) {
				t.Error(err)
			}
		})
	}
	testenv.Eventually(t, "clients are served", func() bool { return served.Load() > 100 })
	g.Set(Delay)
	g.Settle(context.Background())
	g.Set(Refuse)
	clients.Wait()
}
