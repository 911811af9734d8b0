package api

import (
	"net/url"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// roundTrip checks that a request is sent as the given query, and is parsed back from it.
func roundTrip[Request any](t *testing.T, route typedRoute[Request], req Request, want string) {
	t.Helper()
	sent := req
	query := encodeParams(&sent)
	if query.Encode() != want {
		t.Errorf("%s: the query is %s, want %s", route.Path, query.Encode(), want)
	}
	var got Request
	if err := route.Parse(&got, query); err != nil {
		t.Errorf("%s: %v", route.Path, err)
	}
	if d := cmp.Diff(req, got); d != "" {
		t.Errorf("%s (-sent +received):\n%s", route.Path, d)
	}
}

// Do not change the expected query strings: earlier releases depend on this format.
func TestQueryParametersRoundTrip(t *testing.T) {
	roundTrip(t, GetEvents.typedRoute, EventsQuery{After: 7, Wait: 1500 * time.Millisecond}, "after=7&wait=1.5s")
	roundTrip(t, GetReplica.typedRoute, ReplicaQuery{MaxLag: new(time.Minute)}, "max_lag=1m0s")
	roundTrip(t, GetWhy.typedRoute, WhyQuery{Last: 3}, "last=3")
	roundTrip(t, DumpLog.typedRoute, LogRange{From: 2, To: 9}, "from=2&to=9")
	roundTrip(t, ListActiveSessions.typedRoute, SessionQuery{Filter: "a b", Limit: 5}, "filter=a+b&limit=5")
	roundTrip(t, Discover.typedRoute, DiscoveryQuery{Known: []string{"db1", "db2"}}, "known=db1&known=db2")
	roundTrip(t, FindChanges.typedRoute, LogQuery{From: time.Unix(5, 7000).UTC(), Tables: []string{"a.b"}, Keys: []string{"1", ""}},
		"from=1970-01-01T00%3A00%3A05.000007Z&key=1&key=&table=a.b")
	roundTrip(t, Join.typedRoute, RedeemRequest{}, "")
	roundTrip(t, Join.typedRoute, RedeemRequest{For: &AddRequest{ID: 4, Peer: "db4:1", Role: "voter", Replace: "db2", Key: "k"}},
		"id=4&key=k&peer=db4%3A1&replace=db2&role=voter")
}

// Clients of earlier releases send every parameter, even if it is empty or zero. Such parameters
// must get their default values.
func TestEmptyParametersGetDefaults(t *testing.T) {
	var q SessionQuery
	if err := ListActiveSessions.Parse(&q, url.Values{"filter": {""}, "limit": {"0"}}); err != nil || q != (SessionQuery{Limit: MaxActiveSessions}) {
		t.Errorf("%+v, %v", q, err)
	}
}
