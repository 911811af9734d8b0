package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// fakeNode is the node that the commands under test connect to.
type fakeNode struct {
	readers api.ReaderList
	status  Status
	err     error
	refusal error // see StartOperation
	init    api.InitRequest
	to      string
	request any

	settings api.SettingsResult
	history  api.SettingsHistory
}

// Status abbreviates api.Status in tests.
type Status = api.Status

func (f *fakeNode) Status(context.Context) (Status, error) { return f.status, nil }

func (f *fakeNode) Init(_ context.Context, r api.InitRequest) (api.InitResult, error) {
	f.init = r
	res := api.InitResult{Cluster: "7f3a0c", Members: r.Members, User: r.User}
	if r.Password == "" {
		res.Password = "drawn-password"
	}
	return res, f.err
}

func (f *fakeNode) AddMember(_ context.Context, r api.AddRequest) (api.MembersResult, error) {
	f.request = r
	return api.MembersResult{Cluster: "c", Members: []api.Member{{ID: r.ID, Role: "learner", Peer: r.Peer, Name: "new"}}}, nil
}

func (f *fakeNode) RemoveMember(_ context.Context, r api.RemoveRequest) (api.MembersResult, error) {
	f.request = r
	return api.MembersResult{Cluster: "c"}, nil
}

func (f *fakeNode) ChangeRole(_ context.Context, r api.RoleRequest) (api.MembersResult, error) {
	f.request = r
	return api.MembersResult{Cluster: "c"}, nil
}

func (f *fakeNode) CreateToken(_ context.Context, r api.TokenRequest) (api.TokenResult, error) {
	f.request = r
	return api.TokenResult{ID: "0a1b2c3d", Token: "phxsql-join-x", Role: r.Role}, nil
}

func (*fakeNode) Tokens(context.Context) (api.TokenList, error) {
	made, ended := time.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC), time.Date(2026, 3, 1, 10, 5, 0, 0, time.UTC)
	return api.TokenList{Tokens: []api.TokenInfo{
		{ID: "0a1b2c3d", Role: "voter", State: api.TokenUsed, Created: made, By: "ann@db1", Expires: made.Add(time.Hour), Ended: &ended},
		{ID: "4e5f6071", Role: "witness", State: api.TokenValid, Created: made, Expires: made.Add(2 * time.Hour)},
	}}, nil
}

func (f *fakeNode) RevokeToken(_ context.Context, r api.RevokeRequest) (api.TokenInfo, error) {
	f.request = r
	return api.TokenInfo{ID: r.ID, State: api.TokenRevoked}, nil
}

func (f *fakeNode) Settings(context.Context) (api.SettingsResult, error) { return f.settings, f.err }

func (f *fakeNode) SettingsHistory(context.Context) (api.SettingsHistory, error) {
	return f.history, f.err
}

func (f *fakeNode) ChangeSettings(_ context.Context, req api.SettingsRequest) (api.SettingsResult, error) {
	f.request = req
	return f.settings, f.err
}

func (f *fakeNode) Accounts(context.Context) (api.AccountList, error) {
	return api.AccountList{Accounts: []api.Account{{User: "app", Host: "%", Admin: true}, {User: "root", Host: "localhost", Locked: true}}}, f.err
}

func (f *fakeNode) ResetAccount(_ context.Context, req api.ResetRequest) (api.ResetResult, error) {
	user, host := req.Name()
	return api.ResetResult{Account: api.Account{User: user, Host: host, Admin: req.Admin}, Password: "drawn"}, f.err
}

func (f *fakeNode) RotateAccounts(_ context.Context, req api.RotateRequest) (api.RotateResult, error) {
	return api.RotateResult{At: 7, Done: []paxos.NodeID{1}, Waiting: []paxos.NodeID{2}}, f.err
}

func (f *fakeNode) LogDump(_ context.Context, r api.LogRange, fn func(api.LogEntry) error) error {
	for _, e := range sampleEntries() {
		if e.Instance < r.From {
			continue
		}
		if err := fn(e); err != nil {
			return err
		}
	}
	return f.err
}

func (f *fakeNode) handlers() []apiserver.Handler {
	return []apiserver.Handler{
		apiserver.Handle(api.InitCluster, f.Init),
		apiserver.HandleResource(api.ListOperations, func(context.Context) (api.OperationList, error) { return api.OperationList{}, nil }),
		apiserver.HandleResource(api.ListReaders, func(context.Context) (api.ReaderList, error) { return f.readers, nil }),
		apiserver.Handle(api.StartOperation, f.StartOperation),
		apiserver.Handle(api.AddMember, f.AddMember),
		apiserver.Handle(api.RemoveMember, f.RemoveMember),
		apiserver.Handle(api.ChangeRole, f.ChangeRole),
		apiserver.HandleResource(api.ListTokens, f.Tokens),
		apiserver.Handle(api.CreateToken, f.CreateToken),
		apiserver.Handle(api.RevokeToken, f.RevokeToken),
		apiserver.HandleResource(api.GetSettings, f.Settings),
		apiserver.HandleResource(api.GetSettingsHistory, f.SettingsHistory),
		apiserver.Handle(api.ChangeSettings, f.ChangeSettings),
		apiserver.HandleResource(api.ListAccounts, f.Accounts),
		apiserver.Handle(api.ResetAccount, f.ResetAccount),
		apiserver.Handle(api.RotateAccounts, f.RotateAccounts),
		apiserver.HandleStream(api.DumpLog, f.LogDump),
	}
}

// node starts an admin API server on loopback for a fake node and any additional handlers. It
// returns the path of a configuration file that points to the server.
func node(t *testing.T, n *fakeNode, further ...apiserver.Handler) string {
	t.Helper()
	dir := t.TempDir()
	secret, err := identity.CreateSecret(filepath.Join(dir, "secret"))
	if err != nil {
		t.Fatal(err)
	}
	cred, err := secret.Credentials(1)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	es := telemetry.NewEvents(0)
	log, err := telemetry.NewLogger(&bytes.Buffer{}, telemetry.LogOptions{Events: es})
	if err != nil {
		t.Fatal(err)
	}
	log.Warn("lease lost", telemetry.KeyEpoch, 4)
	s := apiserver.New(apiserver.Options{
		Status: n.Status, Handlers: append(n.handlers(), further...), VerifyToken: n.Bearer,
		Events: es, TLS: func() *tls.Config { return api.ServerTLS(cred) },
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Serve(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	path := filepath.Join(dir, "node1.toml")
	text := fmt.Sprintf("[node]\nid = 1\n[listen]\nadmin = %q\n[cluster]\nsecret_file = \"secret\"\n", l.Addr())
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func ms(n int) api.Seconds { return api.Seconds(time.Duration(n) * time.Millisecond) }

// healthy returns the status of a healthy cluster of three members.
func healthy() Status {
	st := Status{Cluster: "7f3a0c", Self: 1, Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Problems: []api.Problem{}}
	for id := paxos.NodeID(1); id <= 3; id++ {
		m := api.MemberStatus{
			ID: id, Name: fmt.Sprintf("node%d", id), Role: "voter", Alive: true, State: api.StateFollower, Epoch: 4,
			Lease: api.Lease{Holder: 2}, Log: api.Log{First: 1, Chosen: 1204, Applied: 1204},
			Engine: api.Engine{State: "running", Version: "9.7.4", PID: 100 + int(id)},
			RWAddr: fmt.Sprintf("127.0.0.1:61%d6", id), ROAddr: fmt.Sprintf("127.0.0.1:61%d7", id), Problems: []api.Problem{},
		}
		if id == 2 {
			m.State = api.StateMaster
			m.Master = true
			m.Lease.Remaining = ms(850)
		}
		st.Members = append(st.Members, m)
	}
	return st
}

// failing returns the status of the test cluster after its master has died.
func failing() Status {
	st := healthy()
	st.Problems = []api.Problem{{Name: "no_master", Reason: "no member currently accepts writes", Hint: "see the problems of the members"}}
	m := &st.Members[1]
	m.Alive = false
	m.Heard = ms(72_000)
	m.State = api.StateUnknown
	m.Master = false
	m.Problems = []api.Problem{{Name: "unreachable", Reason: "there has been no recent contact with this member", Hint: "start its agent"}}
	m = &st.Members[2]
	m.State = api.StatePromoting
	m.Log.Applied = 1190
	m.LagTransactions = 14
	m.LagSeconds = ms(1300)
	m.Lease = api.Lease{Holder: 3, Remaining: ms(400)}
	m.Engine.State, m.Engine.Reason = "crashed", "signal: killed"
	m.Problems = []api.Problem{{Name: "engine_crashed", Reason: "signal: killed"}}
	return st
}

// partitioned returns the status of the test cluster as seen by node 1, which can reach no other
// member.
func partitioned() Status {
	st := healthy()
	st.Partition = &api.Partition{Since: st.Time.Add(-10 * time.Second), Reachable: []paxos.NodeID{}, OtherVoters: 2, AdminAddrs: []string{}}
	st.Problems = []api.Problem{st.Partition.Problem(), {Name: "no_master", Reason: "no member is known to accept writes"}}
	st.Members[0].Lease.Holder = 0
	st.Members[0].Problems = []api.Problem{{Name: "no_leader", Reason: "there is no leader"}}
	for i, heard := range []api.Seconds{ms(10_000), ms(-1000)} {
		m := &st.Members[i+1]
		m.Alive = false
		m.Heard = heard
		m.State = api.StateUnknown
		m.Master = false
		m.Problems = []api.Problem{{Name: "unreachable", Reason: "there has been no recent contact with this member"}}
	}
	return st
}

// takenOver returns the status of the test cluster just after a failover to node 1. Node 2, the old
// master, still counts as alive, because its last announcement is recent.
func takenOver() Status {
	st := healthy()
	st.Members[1].Heard = ms(1200)
	m := &st.Members[0]
	m.State = api.StateMaster
	m.Master = true
	m.Epoch = 5
	m.Lease = api.Lease{Holder: 1, Remaining: ms(900)}
	return st
}

func sampleEntries() []api.LogEntry {
	yes, no := true, false
	return []api.LogEntry{
		{Instance: 1, Ballot: "1.1", Kind: "membership", Bytes: 90, Detail: "cluster 7f3a0c 1=h:6118 2=h:6128"},
		{Instance: 2, Ballot: "1.1", Kind: "epoch", Bytes: 56, Epoch: 1, Node: 1, ServerUUID: "aa000000-0000-0000-0000-000000000000"},
		{Instance: 3, Ballot: "1.1", Kind: "transactions", Bytes: 512, Epoch: 1, Node: 1, Void: &no, Transactions: []api.LogTxn{{GTID: "aa:1",
			Bytes: 200, Committed: time.Date(2026, 12, 18, 10, 42, 7, 123e6, time.UTC)}, {GTID: "aa:2", Bytes: 212}}},
		{Instance: 4, Ballot: "2.2", Kind: "noop"},
		{Instance: 5, Ballot: "2.2", Kind: "chunk", Bytes: 1 << 20, Epoch: 1, Node: 1, Void: &yes,
			Transactions: []api.LogTxn{{GTID: "aa:3", Bytes: 9 << 20}}, Detail: "bytes 0 to 1048576"},
		{Instance: 6, Ballot: "2.2", Kind: "transactions", Bytes: 4000, Epoch: 2, Node: 2, Void: &no,
			Transactions: []api.LogTxn{{GTID: "bb:1"}, {GTID: "bb:2"}, {GTID: "bb:3"}, {GTID: "bb:4"}, {GTID: "bb:5"}, {GTID: "bb:6"}}},
		{Instance: 7, Ballot: "2.2", Kind: "chunk", Bytes: 77, Epoch: 2, Node: 2, Void: &no, Last: true,
			Transactions: []api.LogTxn{{GTID: "bb:7", Bytes: 9 << 20}}, Detail: "bytes 9437107 to 9437184"},
		{Instance: 8, Ballot: "2.2", Kind: "unreadable", Bytes: 11, Detail: "decode value: cut short"},
	}
}
