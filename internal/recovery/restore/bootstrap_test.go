package restore

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// A node that starts from the bootstrapped log is the only member, and its log begins after the
// restored data. The old cluster's epoch (its master's term) must be discarded. Otherwise the first
// epoch of the new cluster would not be valid.
func TestBootstrappedLogStartsAfterRestoredData(t *testing.T) {
	set, err := gtid.ParseSet("0f0e0d0c-0b0a-0908-0706-050403020100:1-9")
	if err != nil {
		t.Fatal(err)
	}
	for _, next := range []paxos.Instance{0, 4711} {
		dir := t.TempDir()
		o := bootstrapOptions{
			Dir: dir, Group: 1, Self: 3, Name: "db3", Peer: "db3:3308",
			Base: journal.Base{Next: next, Executed: set, Epoch: journal.Epoch{Number: 77, Node: 1}, Members: []byte("{}")},
		}
		cluster, err := bootstrap(o)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := bootstrap(o); !errors.Is(err, errNotBlank) {
			t.Errorf("a second time: %v", err)
		}
		l, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: filepath.Join(dir, "log")})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		base, err := rebuild.BaseStore{Dir: dir, Log: l, Group: 1}.Recover()
		if err != nil || base.Next != max(next, 2) || !base.Executed.Equal(set) || base.Epoch != (journal.Epoch{}) {
			t.Errorf("the journal begins with %+v, %v", base, err)
		}
		if st, err := replica.RecoverMetadata(l, 1); err != nil || st.Chosen != base.Next-1 {
			t.Errorf("chosen is %d, %v", st.Chosen, err)
		}
		ms, err := paxos.DecodeMembers(base.Members)
		if m, ok := ms.Find(3); err != nil || !ok || ms.Cluster != cluster || len(ms.List) != 1 || m.Log != l.Identity() || m.Addr != "db3:3308" {
			t.Errorf("members are %+v, %v", ms, err)
		}
	}
}
