package apiserver

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// A clone stream passes through the admin port, and only cluster members can open one.
func TestCloneStreamPassesThroughAdminPort(t *testing.T) {
	addr := serve(t, &fakeNode{}, Options{})
	c, err := api.DialClone(t.Context(), addr, api.ClientTLS(credentials(t, "a", 7)), new(net.Dialer).DialContext)
	if err != nil {
		t.Fatal(err)
	}
	near, far := net.Pipe()
	var count atomic.Int64
	piped := make(chan error, 1)
	go func() { piped <- api.Pipe(far, c, &count) }()
	if _, err := io.WriteString(near, "data"); err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(near)
	if string(b) != "data" || err != nil {
		t.Errorf("got %q, %v", b, err)
	}
	if err := <-piped; err != nil || count.Load() != 4 {
		t.Errorf("%d bytes, %v", count.Load(), err)
	}

	bare := api.ClientTLS(credentials(t, "a", 7))
	bare.GetClientCertificate = nil
	var refused *api.Error
	if _, err := api.DialClone(t.Context(), addr, bare, new(net.Dialer).DialContext); !errors.As(err, &refused) || refused.Name != "unauthenticated" {
		t.Errorf("without a certificate: %v", err)
	}
	if _, err := api.DialClone(t.Context(), addr, api.ClientTLS(credentials(t, "b", 7)), new(net.Dialer).DialContext); err == nil {
		t.Error("a node of another cluster was accepted")
	}
}
