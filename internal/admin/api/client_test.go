package api

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestTruncatedLogStreamIsAnError(t *testing.T) {
	err := DumpLog.read(strings.NewReader(`{"entry":{"instance":1}}`+"\n"), func(LogEntry) error { return nil })
	if err == nil {
		t.Error("a stream without an end marker was accepted")
	}
}

// lateResponse is an HTTP transport that waits until the request is canceled, and then returns an
// empty response with status 200. A real server may also respond like this to a canceled request.
type lateResponse struct{}

func (lateResponse) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Request: r}, nil
}

// A response that arrives after the timeout is discarded.
func TestResponseAfterTimeoutIsDiscarded(t *testing.T) {
	c := NewClient([]string{"127.0.0.1:1"}, nil)
	c.http, c.timeout = &http.Client{Transport: lateResponse{}}, time.Millisecond
	if _, err := c.Status(t.Context()); !errors.Is(err, errNoResponse) {
		t.Errorf("got %v", err)
	}
}

// If a node receives a request and does not respond, the client tries the next node only for
// read-only requests. The outcome of any other request is unknown.
func TestClientRetriesOnlyReadsOnAnotherNode(t *testing.T) {
	t.Parallel()
	silent := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // read the body, because the server detects a disconnect only after that
		<-r.Context().Done()
	}))
	defer silent.Close()
	healthy := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(Status{Self: 2}) }))
	defer healthy.Close()
	c := NewClient([]string{silent.Listener.Addr().String(), healthy.Listener.Addr().String()}, &tls.Config{InsecureSkipVerify: true})
	defer c.Close()
	c.timeout = 50 * time.Millisecond
	for {
		st, err := c.Status(t.Context())
		if err == nil && st.Self == 2 {
			break
		}
		if !errors.Is(err, errNoResponse) {
			t.Fatalf("%+v, %v", st, err)
		}
		c.timeout *= 2 // allow more time, because the machine is busy
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := RestartMember.Call(ctx, c, RestartRequest{Member: "2"}); err == nil || strings.Contains(err.Error(), healthy.Listener.Addr().String()) {
		t.Errorf("a state-changing request was sent twice: %v", err)
	}
}

func TestAddressWithoutPortUsesTheAdminPort(t *testing.T) {
	for addr, want := range map[string]string{"db1": "db1:3309", "db1:1": "db1:1", "::1": "[::1]:3309", "[::1]": "[::1]:3309", "[::1]:1": "[::1]:1"} {
		if got := WithPort(addr, defaultPort); got != want {
			t.Errorf("%s becomes %s", addr, got)
		}
	}
}

func TestClientTimeoutExceedsHandlerTimeout(t *testing.T) {
	c := NewClient(nil, nil)
	for _, r := range Routes() {
		if limit := c.headerTimeout(r.Method, r.Path, nil); limit != 0 && limit <= r.Timeout {
			t.Errorf("%s: the client waits %v, but the handler may run for %v", r.Path, limit, r.Timeout)
		}
	}
}

// A large response is chunked, and its last chunk arrives after the end of the JSON value.
func TestClientReusesItsConnection(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(Status{Cluster: r.RemoteAddr})
		_ = http.NewResponseController(w).Flush()
	}))
	defer server.Close()
	c := NewClient([]string{server.Listener.Addr().String()}, &tls.Config{InsecureSkipVerify: true})
	defer c.Close()
	connections := map[string]bool{}
	for range 10 {
		st, err := c.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		connections[st.Cluster] = true
	}
	if len(connections) != 1 {
		t.Errorf("10 requests used %d connections", len(connections))
	}
}
