package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"time"
)

// Route describes one method and path of the API. The server, the client, the OpenAPI document and
// the console gateway all use this one description.
type Route struct {
	Method, Path string
	// Role is the access level that a caller needs.
	Role Access
	// Timeout is how long the node's handler may run; 0 means no limit.
	Timeout time.Duration
	// Summary describes the route in the OpenAPI document.
	Summary string
	// LogMessage, if set, is written to the node's log for each valid request.
	LogMessage string
	// Console allows the console gateway to forward requests for this route. If it is false, as for
	// the routes that issue tokens, the route is not available to browsers.
	Console bool
	// OptionalBody allows a POST request to have no body.
	OptionalBody bool
	// EarlyHeader makes a Stream send its HTTP header before the first item is found.
	EarlyHeader bool
	// ItemField is the JSON field that holds the item in each line of a Stream.
	ItemField string

	// The remaining fields are for the OpenAPI document.
	params         []string
	body, response reflect.Type
	mediaType      string // set if the response is not JSON
}

// Pattern returns the route as a pattern of http.ServeMux, such as "GET /v1/status".
func (r *Route) Pattern() string { return r.Method + " " + r.Path }

// routes is filled by the declarations in routes.go, and does not change afterward.
var routes []*Route

// Routes returns all routes of the API.
func Routes() []*Route { return slices.Clone(routes) }

// Endpoint is a route that takes a Request and returns a Response as JSON.
type Endpoint[Request, Response any] struct{ typedRoute[Request] }

// Resource is a GET route without parameters that returns a Response as JSON.
type Resource[Response any] struct{ Endpoint[None, Response] }

// Stream is a GET route that returns one JSON object per line. Each item is sent as {"NAME": item},
// where NAME is Route.ItemField. The last line is {"end": true}, or {"error": ...} if the stream
// failed.
type Stream[Request, Item any] struct{ typedRoute[Request] }

// None is the empty request type, for routes without parameters.
type None struct{}

func (*None) params() []param { return nil }
func (*None) check() error    { return nil }

// queryRequest is the type constraint for requests that are sent as query parameters. It is
// satisfied by a pointer to the request.
type queryRequest[Request any] interface {
	*Request
	// params lists the parameters, each with the field that holds it.
	params() []param
	// check validates the request on the server. It may also apply defaults and limits.
	check() error
}

// bodyRequest is the type constraint for requests that are sent as a JSON body. It is satisfied by
// a pointer to the request. The request type may also have these methods:
//   - params, to send some fields as query parameters, as in queryRequest.
//   - role, to require a higher access level than the route does; see typedRoute.RoleFor.
type bodyRequest[Request any] interface {
	*Request
	check() error
	// logAttrs returns key-value pairs that describe the request. They must not contain secrets,
	// because they go to the node's log and to the action log, which records who changed the
	// cluster.
	logAttrs() []any
}

// declare adds a route to the API. The required role is a separate argument, so that it cannot be
// forgotten. A forgotten Route.Role field would default to AccessOpen, which admits unauthenticated
// callers.
func declare(method, path string, role Access, timeout time.Duration, r Route) *Route {
	r.Method = method
	r.Path = path
	r.Role = role
	r.Timeout = timeout
	routes = append(routes, &r)
	return &r
}

// get declares a GET route with query parameters.
func get[Request, Response any, P queryRequest[Request]](path string, role Access, timeout time.Duration, r Route) Endpoint[Request, Response] {
	r.params, r.response = paramNames(P(new(Request))), reflect.TypeFor[Response]()
	return Endpoint[Request, Response]{typedRoute[Request]{Route: declare(http.MethodGet, path, role, timeout, r), check: func(req *Request) error {
		return P(req).check()
	}}}
}

// resource declares a GET route without parameters.
func resource[Response any](path string, role Access, timeout time.Duration, r Route) Resource[Response] {
	return Resource[Response]{get[None, Response](path, role, timeout, r)}
}

// stream declares a Stream. Each write has a timeout, but the stream as a whole has none.
func stream[Request, Item any, P queryRequest[Request]](path string, role Access, r Route) Stream[Request, Item] {
	return Stream[Request, Item](get[Request, Item, P](path, role, noTimeout, r))
}

// post declares a route that changes state.
func post[Request, Response any, P bodyRequest[Request]](path string, role Access, timeout time.Duration, r Route) Endpoint[Request, Response] {
	r.params = paramNames(new(Request))
	r.body = reflect.TypeFor[Request]()
	r.response = reflect.TypeFor[Response]()
	return Endpoint[Request, Response]{typedRoute[Request]{
		Route:    declare(http.MethodPost, path, role, timeout, r),
		check:    func(req *Request) error { return P(req).check() },
		logAttrs: func(req *Request) []any { return P(req).logAttrs() },
	}}
}

// typedRoute is a Route with the type of its request.
type typedRoute[Request any] struct {
	*Route
	check    func(*Request) error
	logAttrs func(*Request) []any // nil for GET routes
}

// Parse reads the query parameters into req, and validates the request. The caller has already
// decoded the body into req.
func (t typedRoute[Request]) Parse(req *Request, query url.Values) error {
	if err := decodeParams(req, query); err != nil {
		return err
	}
	return t.check(req)
}

// LogAttrs returns the key-value pairs that describe a valid request in logs.
func (t typedRoute[Request]) LogAttrs(req *Request) []any {
	if t.logAttrs == nil {
		return nil
	}
	return t.logAttrs(req)
}

// RoleFor returns the access level that a request needs. That is the route's level, unless the
// request type has a role method that demands a higher level.
func (t typedRoute[Request]) RoleFor(req *Request) Access {
	if r, ok := any(req).(interface{ role() Access }); ok {
		return max(t.Role, r.role())
	}
	return t.Role
}

// send sends a request and returns the body of a successful response, which the caller closes.
func (t typedRoute[Request]) send(ctx context.Context, c *Client, req Request) (io.ReadCloser, error) {
	var body any
	if t.body != nil {
		body = req
	}
	resp, err := c.send(ctx, t.Method, t.Path, encodeParams(&req), body)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		return nil, readError(resp)
	}
	return resp.Body, nil
}

// Call sends a request to the first reachable address of c, and returns the response.
func (e Endpoint[Request, Response]) Call(ctx context.Context, c *Client, req Request) (Response, error) {
	var res Response
	body, err := e.send(ctx, c, req)
	if err != nil {
		return res, err
	}
	defer body.Close()
	limited := io.LimitReader(body, maxResponse)
	if err := json.NewDecoder(limited).Decode(&res); err != nil {
		return res, fmt.Errorf("read response of %s: %w", e.Path, err)
	}
	_, _ = io.Copy(io.Discard, limited) // the connection is reused only if the body was read to its end
	return res, nil
}

// Call returns the resource from the first reachable address of c.
func (r Resource[Response]) Call(ctx context.Context, c *Client) (Response, error) {
	return r.Endpoint.Call(ctx, c, None{})
}

// Call sends a request to the first reachable address of c, and calls f for each item. If f returns
// an error, Call stops and returns it.
func (s Stream[Request, Item]) Call(ctx context.Context, c *Client, req Request, f func(Item) error) error {
	body, err := s.send(ctx, c, req)
	if err != nil {
		return err
	}
	defer body.Close()
	return s.read(body, f)
}

func (s Stream[Request, Item]) read(body io.Reader, f func(Item) error) error {
	d := json.NewDecoder(body)
	for {
		var line map[string]json.RawMessage
		if err := d.Decode(&line); err != nil {
			return fmt.Errorf("read response of %s: the stream was interrupted: %w", s.Path, err)
		}
		switch {
		case line["error"] != nil:
			e := &Error{Status: http.StatusInternalServerError} // the stream's HTTP status was sent before the error occurred, so use a generic status
			if err := json.Unmarshal(line["error"], e); err != nil {
				return fmt.Errorf("read response of %s: %w", s.Path, err)
			}
			return e
		case string(line["end"]) == "true":
			return nil
		case line[s.ItemField] != nil:
			var item Item
			if err := json.Unmarshal(line[s.ItemField], &item); err != nil {
				return fmt.Errorf("read response of %s: %w", s.Path, err)
			}
			if err := f(item); err != nil {
				return err
			}
		}
	}
}
