package peers

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/release"
)

func TestAnnouncementRoundTrip(t *testing.T) {
	a := Announcement{Boot: "b", Seq: 7, Electable: true, Cluster: "c", Release: release.Current, Log: "l",
		Member: api.MemberStatus{ID: 2, Master: true, RWAddr: "x:1"}}
	b, err := a.encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeAnnouncement(b)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(a, got, cmp.AllowUnexported(a)); d != "" {
		t.Error(d)
	}
	for _, bad := range [][]byte{nil, []byte("{"), make([]byte, maxAnnouncement+1)} {
		if _, err := decodeAnnouncement(bad); err == nil {
			t.Errorf("%d bytes accepted", len(bad))
		}
	}
}

// An announcement that arrives out of order is dropped. The sequence numbers start over with each
// new process of the sender.
func TestPeerTableKeepsNewestAnnouncement(t *testing.T) {
	p, now := NewTable(), time.Now()
	for _, c := range []struct {
		boot string
		seq  uint64
		want bool
	}{{"a", 1, true}, {"a", 3, true}, {"a", 2, false}, {"a", 3, false}, {"b", 1, true}} {
		if got := p.Put(2, Announcement{Boot: c.boot, Seq: c.seq}, now); got != c.want {
			t.Errorf("%s %d: %v", c.boot, c.seq, got)
		}
	}
	if a, age, ok := p.Get(2, now.Add(time.Second)); !ok || a.Boot != "b" || age != time.Second {
		t.Errorf("%+v, %v, %v", a, age, ok)
	}
	if _, _, ok := p.Get(3, now); ok {
		t.Error("never heard of, yet known")
	}
}

func FuzzDecodeAnnouncement(f *testing.F) {
	f.Add([]byte(`{"boot":"b","seq":1,"member":{"id":1}}`))
	f.Fuzz(func(_ *testing.T, b []byte) { _, _ = decodeAnnouncement(b) })
}
