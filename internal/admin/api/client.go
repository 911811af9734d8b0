package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// The server's limits, which clients must observe.
const (
	// MaxBody is the size limit of a request's body, in bytes.
	MaxBody = 1 << 20
	// MaxConnections is the limit of connections from one address.
	MaxConnections = 128
)

// ByHeader is the HTTP header that carries Client.By.
const ByHeader = "Phxsql-By"

// The limits of the client.
const (
	dialTimeout = 3 * time.Second
	// responseTimeout is longer than statusTimeout, the timeout of the node's handler. If the
	// handler times out, the client therefore still receives the node's error.
	responseTimeout = statusTimeout + time.Second
	maxResponse     = 64 << 20 // maximum size of a response in bytes; streams are exempt
)

// Client is a client of the admin API of a cluster's members.
type Client struct {
	addrs   []string
	http    *http.Client
	byAddr  map[string]*http.Client // HTTP clients for the addresses that have their own TLS configuration
	timeout time.Duration           // how long a node may take to begin its response; see responseTimeout
	tunnel  Tunnel                  // nil for direct connections
	// By identifies the caller in the nodes' action logs. It is not verified.
	By string
	// Token, if set, is presented instead of a certificate.
	Token string
}

// NewClient returns a client for the members at the given host:port addresses. Each request goes to
// the first reachable address. No connection is opened before the first request.
func NewClient(addrs []string, t *tls.Config) *Client { return NewClientWithOverrides(addrs, t, nil) }

// NewClientWithOverrides is like NewClient, but lets members have their own TLS configurations. The
// map own holds those configurations by address. All other addresses use t.
func NewClientWithOverrides(addrs []string, t *tls.Config, own map[string]*tls.Config) *Client {
	c := &Client{addrs: addrs, timeout: responseTimeout, http: newHTTP(t), byAddr: map[string]*http.Client{}}
	for addr, t := range own {
		c.byAddr[addr] = newHTTP(t)
	}
	return c
}

func newHTTP(t *tls.Config) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext:     (&net.Dialer{Timeout: dialTimeout}).DialContext,
		TLSClientConfig: t, TLSHandshakeTimeout: dialTimeout,
		MaxIdleConnsPerHost: 2, IdleConnTimeout: time.Minute,
	}}
}

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// withTimeout limits each connection attempt to dialTimeout.
func (dial DialFunc) withTimeout(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return dial(ctx, network, addr)
}

// NewNodeClient is like NewClient, for a node's calls to other nodes. It connects with dial.
func NewNodeClient(addrs []string, t *tls.Config, dial DialFunc) *Client {
	c := NewClient(addrs, t)
	c.http.Transport.(*http.Transport).DialContext = dial.withTimeout
	return c
}

// Tunnel connects to members that cannot be reached directly.
type Tunnel interface {
	// Open is called before each request. Its duration does not count toward the client's timeouts.
	Open(ctx context.Context) error
	Dial(ctx context.Context, network, addr string) (net.Conn, error)
}

// UseTunnel makes a client from NewClient connect through t. It must precede the first request.
func (c *Client) UseTunnel(t Tunnel) {
	c.tunnel = t
	c.http.Transport.(*http.Transport).DialContext = t.Dial
}

func (c *Client) openTunnel(ctx context.Context) error {
	if c.tunnel == nil {
		return nil
	}
	if err := c.tunnel.Open(ctx); err != nil {
		return &Error{
			Problem: Problem{problem.Unreachable, err.Error(), "the access file connects through SSH: check that ssh can log in on one of these hosts"},
			cause:   &net.OpError{Op: "dial", Err: err},
		}
	}
	return nil
}

// AddFallbacks adds addresses that are tried if the earlier ones are unreachable.
func (c *Client) AddFallbacks(addrs ...string) {
	for _, a := range addrs {
		if a != "" && !slices.Contains(c.addrs, a) {
			c.addrs = append(c.addrs, a)
		}
	}
}

// At returns a copy of c that connects only to addr. The two clients share one connection pool, so
// calling Close on either drops the idle connections of both.
func (c *Client) At(addr string) *Client {
	other := *c
	other.addrs = []string{addr}
	return &other
}

// Close drops idle connections.
func (c *Client) Close() {
	c.http.CloseIdleConnections()
	for _, h := range c.byAddr {
		h.CloseIdleConnections()
	}
}

// Status returns the cluster status by calling GetStatus. Unlike most routes, GetStatus has a
// method on Client, so that a Client and a local node can satisfy the same interface.
func (c *Client) Status(ctx context.Context) (Status, error) {
	return GetStatus.Call(ctx, c)
}

// send tries the addresses in turn until a node is reachable. If a node receives the request but
// does not respond, only a read-only request is retried at the next address.
func (c *Client) send(ctx context.Context, method, path string, q url.Values, in any) (*http.Response, error) {
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return nil, fmt.Errorf("encode request: %w", err)
		}
	}
	var failed []error
	for _, addr := range c.addrs {
		if err := c.openTunnel(ctx); err != nil {
			return nil, err
		}
		addr = WithPort(addr, defaultPort)
		u := url.URL{Scheme: "https", Host: addr, Path: path, RawQuery: q.Encode()}
		resp, err := c.try(ctx, method, u.String(), body, c.headerTimeout(method, path, q))
		if err == nil {
			return resp, nil
		}
		failed = append(failed, fmt.Errorf("query %s: %w", addr, cause(err)))
		if (!neverSent(err) && !errors.Is(err, errNoResponse)) || ctx.Err() != nil {
			break
		}
	}
	return nil, unreachable(failed)
}

// defaultPort is the default admin port.
const defaultPort = "3309"

// WithPort adds the given port to an address that has none.
func WithPort(addr, port string) string {
	if _, _, err := net.SplitHostPort(addr); err == nil {
		return addr
	}
	return net.JoinHostPort(strings.Trim(addr, "[]"), port)
}

// errNoResponse means that a node has received a request and has not responded in time.
var errNoResponse = errors.New("it does not respond")

// headerTimeout returns how long a node may take to begin its response. It returns 0, meaning no
// limit, for requests that change state.
func (c *Client) headerTimeout(method, path string, q url.Values) time.Duration {
	if method != http.MethodGet {
		return 0
	}
	wait, _ := time.ParseDuration(q.Get("wait")) // 0 if absent
	for _, r := range routes {
		if r.Method == method && r.Path == path {
			wait += max(0, r.Timeout-statusTimeout)
		}
	}
	return c.timeout + wait
}

// try sends a request to one address.
func (c *Client) try(ctx context.Context, method, to string, body []byte, limit time.Duration) (*http.Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	req, err := http.NewRequestWithContext(ctx, method, to, bytes.NewReader(body))
	if err != nil {
		cancel()
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if c.By != "" {
		req.Header.Set(ByHeader, c.By)
	}
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.Token)
	}
	inTime := func() bool { return true }
	if limit > 0 {
		inTime = time.AfterFunc(limit, cancel).Stop
	}
	hc := c.http
	if own := c.byAddr[req.URL.Host]; own != nil {
		hc = own
	}
	resp, err := hc.Do(req)
	if !inTime() {
		if err == nil { // the response arrived just as the timeout expired, so the response body can no longer be read
			resp.Body.Close()
		}
		err = fmt.Errorf("%w within %v", errNoResponse, limit)
	}
	if err != nil {
		cancel()
		return nil, err
	}
	resp.Body = &responseBody{resp.Body, cancel}
	return resp, nil
}

// responseBody cancels the request's context when it is closed.
type responseBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b *responseBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// cause returns err without the URL that net/http adds to the front of the message.
func cause(err error) error {
	if ue, ok := errors.AsType[*url.Error](err); ok {
		return ue.Err
	}
	return err
}

// neverSent reports whether err proves that no node has received the request.
func neverSent(err error) bool {
	var op *net.OpError
	var ve *tls.CertificateVerificationError
	var ua x509.UnknownAuthorityError
	return notTLS(err) || handshakeTimedOut(err) || (errors.As(err, &op) && (op.Op == "dial" || op.Op == "remote error")) ||
		errors.As(err, &ve) || errors.As(err, &ua) ||
		errors.Is(err, identity.ErrOtherCluster) || expired(err)
}

// handshakeTimedOut reports whether the TCP connection was established, but the TLS handshake timed
// out. The request has not been sent in that case.
func handshakeTimedOut(err error) bool {
	return strings.Contains(err.Error(), "TLS handshake timeout") // net/http does not export this error
}

// notTLS reports whether the remote port uses a protocol other than TLS.
func notTLS(err error) bool {
	var rh tls.RecordHeaderError
	return errors.As(err, &rh) || errors.Is(err, http.ErrSchemeMismatch)
}

// expired reports whether the TLS handshake failed because the client or the server considers the
// other's certificate expired.
func expired(err error) bool {
	var ci x509.CertificateInvalidError
	var op *net.OpError
	return (errors.As(err, &ci) && ci.Reason == x509.Expired) ||
		(errors.As(err, &op) && op.Op == "remote error" && strings.Contains(op.Error(), "expired certificate"))
}

// otherMemberHint is the hint for a node that does not respond.
const otherMemberHint = "you can query any other member: --addr HOST:3309"

func unreachable(failed []error) error {
	if len(failed) == 0 {
		return &Error{Problem: Problem{"no_address", "no node address is known", "specify a configuration file with --config"}}
	}
	var lines []string
	for _, err := range failed {
		lines = append(lines, err.Error())
	}
	err := errors.Join(failed...)
	e := &Error{Problem: Problem{problem.Unreachable, strings.Join(lines, "; "),
		"is the node running? systemctl start phxsql, or phxsql server --config FILE; " + otherMemberHint}, cause: err}
	var ua x509.UnknownAuthorityError
	var op *net.OpError
	switch {
	case notTLS(err):
		e.Name, e.Hint = "not_admin_port", "that is not an admin port: use the address in listen.admin (port 3309 by default)"
	case errors.Is(err, identity.ErrOtherCluster):
		e.Name, e.Hint = problem.OtherCluster, "the token and that node belong to different clusters: check --seed against the cluster that created the token"
	case expired(err):
		e.Name, e.Hint = problem.CertificateExpired, "check the clocks of both machines; certificates are renewed automatically"
	case errors.As(err, &ua), errors.As(err, &op) && op.Op == "remote error":
		e.Name, e.Hint = "another_secret", "that node has a different cluster secret: compare cluster.secret_file on both machines"
	case handshakeTimedOut(err), errors.Is(err, errNoResponse):
		e.Hint = "the node accepts connections but does not respond: check its log and its disk, then restart it; " + otherMemberHint
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		e.Hint = fmt.Sprintf("the node closed the connection: it has stopped, or this machine has %d requests in progress there; %s",
			MaxConnections, otherMemberHint)
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EHOSTUNREACH):
		e.Hint = "the host is down, or this machine has no route to it; behind a jump host, repeat 'phxsql deploy' to connect through SSH; " + otherMemberHint
	case errors.Is(err, context.DeadlineExceeded):
		e.Name, e.Hint = "timeout", "the node did not respond in time; the outcome is unknown"
	case errors.Is(err, context.Canceled):
		e.Name, e.Hint = "canceled", ""
	}
	return e
}

func readError(resp *http.Response) error {
	b, err := io.ReadAll(io.LimitReader(resp.Body, MaxBody))
	if err != nil {
		return fmt.Errorf("read error of status %d: %w", resp.StatusCode, err)
	}
	var body ErrorBody
	if json.Unmarshal(b, &body) != nil || body.Error == nil {
		return fmt.Errorf("query node: status %d: %q", resp.StatusCode, display.Prefix(string(b), maxQuoted))
	}
	body.Error.Status = resp.StatusCode
	return body.Error
}

// maxQuoted is the maximum number of bytes that are quoted from a node's unexpected response, or
// from the data of a log entry.
const maxQuoted = 200
