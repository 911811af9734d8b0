package readers

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/paxos"
)

var noon = time.Date(2026, 12, 23, 12, 0, 0, 0, time.UTC)

// member is one that sees readers and hears what others know.
type member struct {
	id          paxos.NodeID
	places      places
	connections map[connection]int64
}

func newMember(id paxos.NodeID, names ...string) *member {
	m := &member{id, places{}, map[connection]int64{}}
	for _, name := range names {
		m.places.keep(map[string]paxos.Instance{name: 7})
	}
	return m
}

func (m *member) see(at time.Duration, live ...binlogserver.Reader) {
	m.places.see(m.id, noon.Add(at), live, m.connections)
}

func (m *member) tell(others ...*member) {
	for _, o := range others {
		for _, r := range m.places {
			o.places.hear([]api.KeptReader{r})
		}
	}
}

func reads(id uint32, through paxos.Instance) binlogserver.Reader {
	return binlogserver.Reader{Connection: id, Account: "cdc@%", Name: "server-7", Since: noon, Through: through}
}

// A reader is followed from member to member. What counts is its newest connection, also if that
// begins further back; one that a dead client has left behind does not.
func TestPlaceOfAReaderThatMoves(t *testing.T) {
	a, b, c := newMember(1, "cdc"), newMember(2, "cdc"), newMember(3, "cdc")
	want := func(what string, through paxos.Instance) {
		t.Helper()
		for _, m := range []*member{a, b, c} {
			if got := m.places["cdc"].Through; got != through {
				t.Errorf("%s: member %d knows %d, want %d", what, m.id, got, through)
			}
		}
	}
	want("not seen yet", 0)
	a.see(0, reads(4, 100))
	a.tell(b, c)
	want("at the first member", 100)
	b.see(time.Second, reads(9, 80)) // its own clock, and an older place
	a.see(2*time.Second, reads(4, 100))
	a.tell(b, c)
	b.tell(a, c)
	want("it has gone on elsewhere, further back", 80)
	b.see(3*time.Second, reads(9, 130))
	a.see(3*time.Second, reads(4, 100))
	b.tell(a, c)
	a.tell(b, c)
	want("a dead connection lingers", 130)
	c.tell(a, b) // old news
	want("what was known before", 130)
	b.see(time.Minute)
	a.see(time.Minute, reads(4, 101)) // it was not dead: two tools have one name
	a.tell(b, c)
	want("the other one has gone", 101)
}

func TestWhoIsMeantByAName(t *testing.T) {
	for _, c := range []struct {
		name string
		r    binlogserver.Reader
		want bool
	}{
		{"cdc", reads(1, 5), true},
		{"cdc@%", reads(1, 5), true},
		{"server-7", reads(1, 5), true},
		{"server", reads(1, 5), false},
		{"cdc", binlogserver.Reader{Connection: 1, Through: 5, Account: "cdc@%", Ends: true}, false}, // a look with mysqlbinlog
	} {
		m := newMember(1, c.name)
		m.see(0, c.r)
		if got := m.places[c.name].Through == 5; got != c.want {
			t.Errorf("%q for %+v: %v", c.name, c.r, got)
		}
	}
}

// What nobody names any more is forgotten, whatever others still say.
func TestForgottenReader(t *testing.T) {
	a, b := newMember(1, "cdc"), newMember(2, "cdc")
	a.see(0, reads(4, 100))
	a.tell(b)
	b.places.keep(nil)
	a.tell(b)
	if len(b.places) != 0 {
		t.Errorf("%+v", b.places)
	}
	b.places.keep(map[string]paxos.Instance{"cdc": 200})
	a.tell(b)
	if got := b.places["cdc"].Through; got != 0 {
		t.Errorf("named again, it is at %d", got)
	}
}
