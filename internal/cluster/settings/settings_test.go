package settings

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

func TestRequestIsConvertedToChangeOfSettings(t *testing.T) {
	file := config.Default()
	now := &journal.Settings{At: 4, Values: map[string]journal.Setting{
		"log.keep": {Value: "1GiB"}, "proxy.max_connections": {Value: "100"},
		"later.key": {Value: "of a newer release"},
	}}
	c, err := settingsChange(&file, now, api.SettingsRequest{
		Set:   map[string]string{"log.keep": "1024MiB", "log.limit": "4096MiB"},
		Unset: []string{"switchover.drain", "proxy.max_connections"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Set) != 1 || c.Set["log.limit"] != "4GiB" {
		t.Errorf("an unchanged value is set again, or a value is not canonical: %v", c.Set)
	}
	if !slices.Equal(c.Unset, []string{"proxy.max_connections"}) {
		t.Errorf("unset %v", c.Unset)
	}
	for name, req := range map[string]api.SettingsRequest{
		"log.limit":            {Set: map[string]string{"log.keep": "5GiB", "log.limit": "8GiB"}},
		"set and":              {Set: map[string]string{"log.keep": "1GiB"}, Unset: []string{"log.keep"}},
		"per-node setting":     {Unset: []string{"node.id"}},
		"three heartbeats":     {Set: map[string]string{"consensus.lease": "200ms"}},
		"between 100ms and 1m": {Set: map[string]string{"consensus.lease": "2m"}},
		"while the cluster":    {Set: map[string]string{"consensus.heartbeat": "50ms"}},
		"contains credentials": {Set: map[string]string{"backup.target": "s3://b/f?endpoint=http://KEY:SECRET@store.invalid",
			"backup.public_key": "none"}},
		"lose an acknowledged commit":                         {Set: map[string]string{"engine.options.max_binlog_cache_size": "1G"}},
		"purge binary logs":                                   {Set: map[string]string{"engine.options.binlog_space_limit": "1G"}},
		"engine.options.long_query_time":                      {Set: map[string]string{"long_query_time": "1"}},
		`"engine.max_connections" or "proxy.max_connections"`: {Set: map[string]string{"max_connections": "1"}},
		"did you mean":                                        {Set: map[string]string{"log.limt": "2GiB"}},
	} {
		_, err := settingsChange(&file, now, req)
		var refused *api.Error
		if !errors.As(err, &refused) || refused.Name != "bad_setting" || !strings.Contains(refused.Reason, name) {
			t.Errorf("%v: %v, want %q", req, err, name)
		}
	}
}

// threeMembers is a Group with the members 1, 2 and 3.
type threeMembers struct{ Group }

func (threeMembers) Leader() host.View {
	return host.View{Members: paxos.Members{List: []paxos.Member{{ID: 1}, {ID: 2}, {ID: 3}}}}
}

// Member 3 is down, and member 2 applies the change after a delay.
func TestSettingsChangeWaitsBrieflyForRunningMembers(t *testing.T) {
	for delay, want := range map[time.Duration][]paxos.NodeID{time.Second: {3}, time.Minute: {2, 3}} {
		synctest.Test(t, func(t *testing.T) {
			sh := &Shared{o: Options{Self: 1, Group: threeMembers{}, Peers: &peers.Peers{Table: peers.NewTable()}}}
			sh.now.Store(&effective{log: &journal.Settings{At: 7}})
			announce := func(at paxos.Instance) {
				sh.o.Peers.Put(2, peers.Announcement{Seq: uint64(at), Member: api.MemberStatus{SettingsAt: &at}}, time.Now())
			}
			announce(6)
			defer time.AfterFunc(delay, func() { announce(7) }).Stop()
			began := time.Now()
			if got := sh.awaitMembers(t.Context(), 7); !slices.Equal(got, want) || time.Since(began) > min(delay+effectPoll, peers.AnnouncedWithin) {
				t.Errorf("waiting for %v after %v, want %v", got, time.Since(began), want)
			}
		})
	}
}

// If a cluster setting conflicts with this node's file, the effective configuration is still
// consistent.
func TestConflictsBetweenClusterSettingsAndConfigFileAreResolved(t *testing.T) {
	file := config.Default()
	file.Log = config.Log{Keep: 4 << 30, Limit: 9 << 30}
	c, err := file.Overlay(map[string]string{"log.limit": "2GiB"})
	if err == nil {
		t.Fatal("not noticed")
	}
	if c = reconciled(c); c.Log != (config.Log{Keep: 1 << 30, Limit: 2 << 30}) {
		t.Errorf("effective configuration: %+v", c.Log)
	}
	file = config.Default()
	file.Consensus.Heartbeat, file.Consensus.Lease = config.Duration(time.Second), config.Duration(9*time.Second)
	if c, err = file.Overlay(map[string]string{"consensus.lease": "900ms"}); err == nil {
		t.Fatal("a lease shorter than a heartbeat is not noticed")
	}
	if c = reconciled(c); c.Consensus.Lease.D() != 3*time.Second {
		t.Errorf("leases of %v with heartbeats of a second", c.Consensus.Lease)
	}
}
