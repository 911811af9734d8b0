package readers

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/paxos"
)

var noon = time.Date(2026, 12, 23, 12, 0, 0, 0, time.UTC)

// member is a fake member that observes readers and merges announcements.
type member struct {
	id          paxos.NodeID
	positions   positions
	connections map[connection]int64
}

func newMember(id paxos.NodeID, names ...string) *member {
	m := &member{id, positions{}, map[connection]int64{}}
	for _, name := range names {
		m.positions.setRegistered(map[string]paxos.Instance{name: 7})
	}
	return m
}

func (m *member) see(at time.Duration, live ...binlogserver.Reader) {
	m.positions.observe(m.id, noon.Add(at), live, m.connections)
}

func (m *member) tell(others ...*member) {
	for _, o := range others {
		for _, r := range m.positions {
			o.positions.merge([]api.KeptReader{r})
		}
	}
}

func reads(id uint32, through paxos.Instance) binlogserver.Reader {
	return binlogserver.Reader{Connection: id, Account: "cdc@%", Name: "server-7", Since: noon, Through: through}
}

// A reader's position is tracked as the reader reconnects to different members. The newest
// connection determines the position, even if that connection starts at an earlier position. A
// connection that a dead client has left behind is ignored.
func TestNewestConnectionDeterminesPositionOfBinlogReader(t *testing.T) {
	a := newMember(1, "cdc")
	b := newMember(2, "cdc")
	c := newMember(3, "cdc")
	want := func(what string, through paxos.Instance) {
		t.Helper()
		for _, m := range []*member{a, b, c} {
			if got := m.positions["cdc"].Through; got != through {
				t.Errorf("%s: member %d knows %d, want %d", what, m.id, got, through)
			}
		}
	}
	want("not seen yet", 0)
	a.see(0, reads(4, 100))
	a.tell(b, c)
	want("at the first member", 100)
	b.see(time.Second, reads(9, 80)) // the reader reconnects at an earlier position, to a member with a different clock
	a.see(2*time.Second, reads(4, 100))
	a.tell(b, c)
	b.tell(a, c)
	want("it has gone on elsewhere, further back", 80)
	b.see(3*time.Second, reads(9, 130))
	a.see(3*time.Second, reads(4, 100))
	b.tell(a, c)
	a.tell(b, c)
	want("a dead connection lingers", 130)
	c.tell(a, b) // a stale announcement
	want("what was known before", 130)
	b.see(time.Minute)
	a.see(time.Minute, reads(4, 101)) // the connection was not dead: two clients share one name
	a.tell(b, c)
	want("the other one has gone", 101)
}

func TestBinlogReaderIsMatchedToRegisteredName(t *testing.T) {
	for _, c := range []struct {
		name string
		r    binlogserver.Reader
		want bool
	}{
		{"cdc", reads(1, 5), true},
		{"cdc@%", reads(1, 5), true},
		{"server-7", reads(1, 5), true},
		{"server", reads(1, 5), false},
		{"cdc", binlogserver.Reader{Connection: 1, Through: 5, Account: "cdc@%", NonBlocking: true}, false}, // a one-time read with mysqlbinlog
	} {
		m := newMember(1, c.name)
		m.see(0, c.r)
		if got := m.positions[c.name].Through == 5; got != c.want {
			t.Errorf("%q for %+v: %v", c.name, c.r, got)
		}
	}
}

// An unregistered reader is dropped, even if other members still announce it.
func TestUnregisteredBinlogReaderIsForgotten(t *testing.T) {
	a, b := newMember(1, "cdc"), newMember(2, "cdc")
	a.see(0, reads(4, 100))
	a.tell(b)
	b.positions.setRegistered(nil)
	a.tell(b)
	if len(b.positions) != 0 {
		t.Errorf("%+v", b.positions)
	}
	b.positions.setRegistered(map[string]paxos.Instance{"cdc": 200})
	a.tell(b)
	if got := b.positions["cdc"].Through; got != 0 {
		t.Errorf("registered again, it is at %d", got)
	}
}

func TestFailedSaveOfBinlogReaderPositionsIsRetried(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "missing")
	k := &Registry{o: Options{Dir: dir}, positions: positions{}, changed: true}
	if k.save(noon) == nil {
		t.Fatal("the write to a missing directory succeeded")
	}
	if err := errors.Join(os.Mkdir(dir, 0o750), k.save(noon.Add(saveEvery))); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, fileName)); err != nil {
		t.Error(err)
	}
}
