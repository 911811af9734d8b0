package api

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/url"
	"slices"
)

// ConsolePath is where the web console's files are served.
const ConsolePath = "/console/"

// CallerInfo is the name and role with which the node has authenticated a client.
type CallerInfo struct {
	Name   string `json:"name"`
	Role   string `json:"role"`             // the stored name of Access
	Access string `json:"access,omitempty"` // viewer, operator or admin; older releases omit it
}

// ForBrowsers extends cfg, a result of ServerTLS, to support browsers. Browsers cannot verify the
// node's Ed25519 certificate. A client that does not offer Ed25519 signatures therefore gets the
// certificate of the MySQL client ports, whose TLS configuration is the parameter ports. Such a
// client can authenticate only with a token.
func ForBrowsers(cfg, ports *tls.Config) *tls.Config {
	members := cfg.GetConfigForClient
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SignatureSchemes, tls.Ed25519) {
			return members(hello)
		}
		return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: protocols,
			GetCertificate: ports.GetCertificate, SessionTicketsDisabled: cfg.SessionTicketsDisabled}, nil
	}
	return cfg
}

// Addresses returns the addresses that a client tries, in order.
func Addresses(c *Client) []string { return slices.Clone(c.addrs) }

// Forward relays a request, such as one from a browser, to the first reachable address in addrs. It
// returns the response unchanged. body is encoded as JSON, unless it is nil.
func Forward(ctx context.Context, c *Client, addrs []string, method string, u *url.URL, body any) (*http.Response, error) {
	other := *c
	other.addrs = addrs
	return other.send(ctx, method, u.Path, u.Query(), body)
}
