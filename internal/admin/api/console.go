package api

import (
	"context"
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
	Access string `json:"access,omitempty"` // viewer, operator or admin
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
