package peers

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/paxos"
)

// versioned is node 1 of three, with a transport that answers nothing.
type versioned struct {
	*Peers
	Transport
	version  release.Number
	rechecks int
	links    transport.Status
}

func (*versioned) Handle(string, transport.CallHandler) {}

func (v *versioned) Status() transport.Status { return v.links }

func newVersioned() *versioned {
	v := &versioned{version: release.Previous}
	v.Peers = New(Options{
		Self: 1, Transport: v, Version: func() release.Number { return v.version }, Cluster: func() string { return "c" },
		Known:   func() []paxos.Member { return []paxos.Member{{ID: 1}, {ID: 2}, {ID: 3}} },
		Changed: func() {}, Recheck: func() { v.rechecks++ },
	})
	return v
}

func TestVersionCanRiseOnlyWhileAllMembersRunThisRelease(t *testing.T) {
	for name, c := range map[string]struct {
		release release.Number
		age     time.Duration
		want    bool
	}{
		"upgraded":           {release.Current, 0, true},
		"later":              {release.Current + 1, 0, true},
		"previous":           {0, 0, false},
		"upgraded, but down": {release.Current, time.Hour, false},
	} {
		v := newVersioned()
		v.Put(2, Announcement{Release: release.Current}, time.Now().Add(time.Hour))
		if v.AllUpgraded() {
			t.Errorf("%s: a member that was never heard counts as upgraded", name)
		}
		v.Put(3, Announcement{Release: c.release}, time.Now().Add(time.Minute-c.age))
		if got := v.AllUpgraded(); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestNewCallWaitsForClusterVersion(t *testing.T) {
	v, call := newVersioned(), Method[Nothing, Nothing]{name: "new", since: release.Current}
	call.Handle(v.Peers, func(context.Context, paxos.NodeID, Nothing) (Nothing, error) { return Nothing{}, nil })
	if err := call.Call(t.Context(), v.Peers, 1, Nothing{}, nil); err == nil || api.ToError(err).Name != "old_release" {
		t.Errorf("during the upgrade: %v", err)
	}
	v.version = release.Current
	if err := call.Call(t.Context(), v.Peers, 1, Nothing{}, nil); err != nil {
		t.Errorf("after the upgrade: %v", err)
	}
}

func TestNodesBelowClusterVersionAreRefused(t *testing.T) {
	v := newVersioned()
	expect := func(when string, h transport.Hello, admitted bool) {
		t.Helper()
		if err := v.Admit(h); (err == nil) != admitted || (err != nil && !errors.Is(err, transport.ErrWrongRelease)) {
			t.Errorf("%s: %v", when, err)
		}
	}
	announce := func(boot string, features []string) {
		v.Receive(2, &Announcement{Cluster: "c", Boot: boot, previousAnnouncement: previousAnnouncement{Features: features}})
	}
	first, second := transport.Hello{Node: 2, Boot: "first"}, transport.Hello{Node: 2, Boot: "second"}
	expect("1.3 before its announcement", first, true)
	announce("first", features14[1:])
	if _, alive := v.Alive(2); alive || v.rechecks != 1 {
		t.Errorf("1.3 is alive: %v; %d rechecks", alive, v.rechecks)
	}
	expect("1.3 after its announcement", first, false)
	expect("the same node with 1.4", second, true)
	announce("second", features14)
	expect("1.4 after its announcement", second, true)
	v.version = release.Current
	expect("1.4 after the upgrade", second, false)
	expect("this release", transport.Hello{Node: 2, Boot: "third", Release: release.Current}, true)
}

func TestWrongReleaseIsProblemOfRefusedMember(t *testing.T) {
	v := newVersioned()
	v.links.Refused = []transport.Refusal{{Node: 2, Reason: problem.WrongRelease, Last: time.Now()}}
	own := v.Refused()
	refused, other := v.Unreachable(2), v.Unreachable(3)
	if len(own) > 0 || refused.Name != problem.WrongRelease || other.Name != problem.Unreachable {
		t.Errorf("this node has %v, the refused one %v, and another %v", own, refused, other)
	}
}

func TestMemberWithoutCallOfPreviousReleaseIsTooOld(t *testing.T) {
	options := func(id paxos.NodeID) transport.Options {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ln.Close() })
		return transport.Options{
			Node: id, Listener: ln, Insecure: true,
			Self: func() transport.Hello { return transport.Hello{} }, Admit: func(transport.Hello) error { return nil },
		}
	}
	member, err := transport.New(options(2))
	if err != nil {
		t.Fatal(err)
	}
	if err := member.Start(nil); err != nil {
		t.Fatal(err)
	}
	isTooOld := func() bool {
		return IsTooOld(t.Context(), options(1), transport.Peer{ID: 2, Addr: member.Addr().String()})
	}
	if !isTooOld() {
		t.Error("a member without the call is accepted")
	}
	member.Handle("history_extent", func(context.Context, paxos.NodeID, []byte) ([]byte, error) { return nil, errors.New("not ready") })
	if isTooOld() {
		t.Error("a member with the call is refused")
	}
	member.Close()
	if isTooOld() {
		t.Error("a member that is down is refused")
	}
}

func TestMessagesHaveFieldsOfPreviousRelease(t *testing.T) {
	for _, c := range []struct {
		got  []byte
		want string
	}{
		{requestForPrevious("copy_offer", []byte(`{}`)), `{"inherits":true}`},
		{requestForPrevious("audit_rows", []byte(`{"id":"a"}`)), `{"json_types":true,"id":"a"}`},
		{responseForPrevious("audit_prepare", []byte(`{"able":true}`)), `{"checksum":2,"extended":true,"able":true}`},
		{responseForPrevious("ping", []byte(`{}`)), `{}`},
	} {
		if string(c.got) != c.want || !json.Valid(c.got) {
			t.Errorf("got %s, want %s", c.got, c.want)
		}
	}
}
