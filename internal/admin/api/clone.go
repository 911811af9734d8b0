package api

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// CloneProtocol is the HTTP Upgrade protocol that carries clone traffic between two agents: raw
// bytes in both directions, inside the TLS connection of the admin port.
const CloneProtocol = "phxsql-copy"

// cloneWriteTimeout aborts a clone stream on which a write blocks for this long.
const cloneWriteTimeout = 2 * time.Minute

// BufferedConn wraps c so that reads go through r. This preserves any bytes that r has buffered
// while reading the HTTP header.
func BufferedConn(c net.Conn, r *bufio.Reader) net.Conn { return &buffered{c, r} }

type buffered struct {
	net.Conn
	r *bufio.Reader
}

func (b *buffered) Read(p []byte) (int, error) { return b.r.Read(p) }

// DialClone connects to another member's mysqld through that member's admin port.
func DialClone(ctx context.Context, addr string, t *tls.Config, dial DialFunc) (net.Conn, error) {
	raw, err := dial.withTimeout(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("connect to the donor: %w", err)
	}
	c := tls.Client(raw, t)
	_ = c.SetDeadline(time.Now().Add(statusTimeout))
	req, err := http.NewRequestWithContext(ctx, OpenClone.Method, "http://"+addr+OpenClone.Path, http.NoBody)
	if err == nil {
		err = c.HandshakeContext(ctx)
	}
	if err == nil {
		req.Header.Set("Connection", "Upgrade")
		req.Header.Set("Upgrade", CloneProtocol)
		err = req.Write(c)
	}
	var resp *http.Response
	r := bufio.NewReader(c)
	if err == nil {
		resp, err = http.ReadResponse(r, req) //nolint:bodyclose // the upgraded connection stays open
	}
	if err == nil && resp.StatusCode != http.StatusSwitchingProtocols {
		err = readError(resp)
	}
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("connect to the donor: %w", err)
	}
	_ = c.SetDeadline(time.Time{})
	return BufferedConn(c, r), nil
}

// Pipe copies bytes in both directions until one side closes or a write times out. If count is not
// nil, it is incremented by the number of bytes copied from connection b to connection a.
func Pipe(a, b net.Conn, count *atomic.Int64) error {
	done := make(chan error, 2)
	go func() { done <- copyBytes(a, b, count) }()
	go func() { done <- copyBytes(b, a, nil) }()
	err := <-done
	_ = a.Close()
	_ = b.Close()
	_ = <-done // wait for the second copy, which stops once the first has ended
	return err
}

func copyBytes(to, from net.Conn, count *atomic.Int64) error {
	buf := make([]byte, 256<<10)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			_ = to.SetWriteDeadline(time.Now().Add(cloneWriteTimeout))
			if _, werr := to.Write(buf[:n]); werr != nil {
				return fmt.Errorf("forward clone stream: %w", werr)
			}
			if count != nil {
				count.Add(int64(n))
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("forward clone stream: %w", err)
		}
	}
}
