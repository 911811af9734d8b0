package rolling

import (
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/platform/release"
)

func TestUpgradeNamesReadersThatWouldBeRefused(t *testing.T) {
	list := api.ReaderList{
		Readers: []api.Reader{
			{Account: "debezium@%"}, {Account: "unregistered@10.%"}, {Account: "site@%", ServerID: binlog.ClusterReplicaID},
			{Account: "replica@%", Replica: true}, {Account: "early@%"}, {Account: "any@%", Name: "orders"},
		},
		Kept:    []api.KeptReader{{Name: "debezium"}, {Name: "away"}, {Name: "site"}, {Name: "missing_cascades:early"}, {Name: "late"}},
		Allowed: []string{"late", "orders"},
	}
	if faults := RefusedReaders(api.Status{}, list); len(faults) > 0 {
		t.Errorf("without cascades: %v", faults)
	}
	list.Notes = []string{"foreign keys change rows of shop.items without logging them. Replicas repeat these changes, but other readers miss them."}
	var keys []string
	for _, f := range RefusedReaders(api.Status{}, list) {
		keys = append(keys, f.Key)
		if !strings.Contains(f.Reason, "shop.items") || !strings.Contains(f.Hint, "phxsql reader allow "+strings.TrimPrefix(f.Key, "reader ")) {
			t.Errorf("%v lacks the table or the command", f)
		}
	}
	if want := []string{"reader away", "reader debezium", "reader unregistered"}; !slices.Equal(keys, want) {
		t.Errorf("got %q, want %q", keys, want)
	}
	if faults := RefusedReaders(api.Status{ClusterVersion: release.V5}, list); len(faults) > 0 {
		t.Errorf("after the upgrade: %v", faults)
	}
}
