package peers

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

func TestSizeOfAnnouncementDoesNotDependOnUUIDs(t *testing.T) {
	size := func(uuids int) (n int) {
		var sender, receiver gtidBases
		set := &gtid.Set{}
		for i := range uuids {
			set.Add(gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{byte(i), byte(i >> 8)}}, GNO: 1})
		}
		for step := range int64(60) {
			if step == 30 {
				receiver = gtidBases{} // a restart
			}
			set.Add(gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{7 * byte(step/2), 0, 1}}, GNO: step + 1})
			var a Announcement
			a.Member.Engine.GTIDExecuted = set.String()
			b, _ := sender.abridge(a, 1, &Announcement{GTIDBases: receiver.held([]paxos.NodeID{1})}).encode()
			got, err := decodeAnnouncement(b)
			receiver.expand(1, &got)
			if err != nil || got.Member.Engine.GTIDExecuted != set.String() {
				t.Fatalf("step %d: received %q, want %q: %v", step, got.Member.Engine.GTIDExecuted, set, err)
			}
			n = len(b)
		}
		return n
	}
	if few, many := size(50), size(1500); many != few {
		t.Errorf("%d bytes with 50 UUIDs, and %d with 1,500", few, many)
	}
}
