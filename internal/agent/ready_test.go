package agent

import (
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

func TestNodeIsReadyOnlyWhenInService(t *testing.T) {
	const follower, master = api.StateFollower, api.StateMaster
	for _, v := range []readyView{{state: follower, hasMaster: true}, {state: api.StateWitness, hasMaster: true},
		{state: master, hasMaster: true, lagging: true}, {state: api.StateDemoting, hasMaster: true, switchingOver: true},
		{port: "rw", state: follower, hasMaster: true, lagging: true}, {port: "ro", state: follower, hasLeader: true, barred: true},
		{port: "ro", state: follower, hasMaster: true, lagging: true, forwardsReads: true}} {
		if reason := v.reason(); reason != "" {
			t.Errorf("%+v is not ready: %s", v, reason)
		}
	}
	for _, v := range []readyView{
		{state: api.StateBlank, hasMaster: true}, {state: api.StateVerifying, hasMaster: true}, {state: api.StateRemoved, hasMaster: true},
		{state: follower}, {state: master}, {state: master, hasMaster: true, stopping: true}, {state: master, hasMaster: true, forming: true},
		{state: follower, hasMaster: true, joining: true}, {state: follower, hasMaster: true, lagging: true}, {state: follower, hasMaster: true, barred: true},
		{state: follower, hasMaster: true, unconnected: []paxos.NodeID{3}},
		{state: api.StateDemoting, hasMaster: true}, {state: api.StateDemoting, switchingOver: true},
		{port: "rw", state: follower, hasLeader: true}, {port: "ro", state: follower}, {port: "ro", state: follower, hasMaster: true, lagging: true},
		{port: "ro", state: follower, hasMaster: true, stopping: true}, {port: api.CombinedPorts, state: follower, hasMaster: true, barred: true},
	} {
		if v.reason() == "" {
			t.Errorf("%+v is ready", v)
		}
	}
}
