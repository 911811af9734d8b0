package main

import (
	"context"
	"io"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/statemachine"
)

// nopStateMachine is a state machine without state.
type nopStateMachine struct{}

func (nopStateMachine) Update(statemachine.Entry) (statemachine.Result, error) {
	return statemachine.Result{}, nil
}
func (nopStateMachine) Lookup(any) (any, error) { return nil, nil }
func (nopStateMachine) SaveSnapshot(io.Writer, statemachine.ISnapshotFileCollection, <-chan struct{}) error {
	return nil
}
func (nopStateMachine) RecoverFromSnapshot(io.Reader, []statemachine.SnapshotFile, <-chan struct{}) error {
	return nil
}
func (nopStateMachine) Close() error { return nil }

// startDragonboat starts a dragonboat node. It uses Tan, the faster of dragonboat's two log stores.
func startDragonboat(s nodeSpec) (propose, error) {
	for _, name := range []string{"raft", "rsm", "transport", "grpc", "dragonboat", "logdb", "config", "tan", "raftpb", "utils", "settings", "order"} {
		logger.GetLogger(name).SetLevel(logger.CRITICAL)
	}
	hc := config.NodeHostConfig{WALDir: s.dir, NodeHostDir: s.dir, RTTMillisecond: 10, RaftAddress: s.addr(s.index, 0)}
	hc.Expert = config.GetDefaultExpertConfig()
	hc.Expert.LogDBFactory = tan.Factory
	hc.Expert.LogDB = config.GetTinyMemLogDBConfig()
	nh, err := dragonboat.NewNodeHost(hc)
	if err != nil {
		return nil, err
	}
	members := map[uint64]dragonboat.Target{}
	for i := range nodes {
		members[uint64(i+1)] = s.addr(i, 0)
	}
	var sessions []*client.Session
	for g := range s.groups {
		rc := config.Config{ReplicaID: uint64(s.index + 1), ShardID: uint64(g + 1), ElectionRTT: 50, HeartbeatRTT: 10, CheckQuorum: true, PreVote: true}
		if s.index != 0 { // the other nodes use a longer election timeout, so that node 0 wins
			rc.ElectionRTT = 300
		}
		if err := nh.StartReplica(members, false, func(uint64, uint64) statemachine.IStateMachine { return nopStateMachine{} }, rc); err != nil {
			return nil, err
		}
		sessions = append(sessions, nh.GetNoOPSession(uint64(g+1)))
	}
	if s.index != 0 {
		return nil, nil
	}
	err = poll(electionTimeout, "leadership", func() bool {
		for g := range s.groups {
			if id, _, ok, err := nh.GetLeaderID(uint64(g + 1)); err != nil || !ok || id != 1 {
				return false
			}
		}
		return true
	})
	return func(g int, v []byte) error {
		ctx, cancel := context.WithTimeout(context.Background(), proposeTimeout)
		defer cancel()
		_, err := nh.SyncPropose(ctx, sessions[g], v)
		return err
	}, err
}
