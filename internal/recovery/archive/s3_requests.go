package archive

import (
	"net/http"
	"sync/atomic"
)

// requestKind is a class of requests to a bucket that have the same price.
type requestKind int

// The kinds of requests.
const (
	putRequest requestKind = iota
	listRequest
	getRequest
	deleteRequest
	requestKinds
)

var requestNames = [requestKinds]string{putRequest: "put", listRequest: "list", getRequest: "get", deleteRequest: "delete"}

func kindOf(r *http.Request) requestKind {
	switch query := r.URL.Query(); {
	case r.Method == http.MethodPut:
		return putRequest
	case r.Method == http.MethodDelete:
		return deleteRequest
	case query.Has("list-type"), query.Has("versions"):
		return listRequest
	}
	return getRequest
}

// RequestCounter counts the HTTP requests to buckets, including retries and each page of a listing. It
// is safe for concurrent use.
type RequestCounter struct{ counts [requestKinds]atomic.Uint64 }

// Counts returns the number of requests by the name of their kind.
func (c *RequestCounter) Counts() map[string]uint64 {
	counts := map[string]uint64{}
	for kind, name := range requestNames {
		counts[name] = c.counts[kind].Load()
	}
	return counts
}

type countingTransport struct {
	next    http.RoundTripper
	counter *RequestCounter // may be nil
}

func (t countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.counter != nil {
		t.counter.counts[kindOf(r)].Add(1)
	}
	return t.next.RoundTrip(r)
}
