package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
)

// readNode is a fake node from which a replica reads the binary log.
type readNode struct{}

func (readNode) readers() api.ReaderList {
	return api.ReaderList{Readers: []api.Reader{{
		Server: 2, ID: 4711, Account: "cdc@%", Name: "orders\nx", ServerID: 9, File: "binlog.000007", Position: 1234, Behind: 3 << 20,
		Since: time.Now().Add(-90 * time.Minute),
	}}, Kept: []api.KeptReader{
		{Name: "cdc", Server: 2, Seen: time.Now(), Connected: true, File: "binlog.000007", Position: 1234, Behind: 3 << 20},
		{Name: "away", Server: 2, Seen: time.Now().Add(-time.Hour), File: "binlog.000001", Position: 4, Lost: true}, {Name: "new"},
	}, Allowed: []string{"ghost"}, Incomplete: []string{"member 3 is silent"}, Notes: []string{"cascades are not logged"}}
}

func (readNode) KeepReader(_ context.Context, req api.ReaderRequest) (api.KeptReader, error) {
	return api.KeptReader{Name: req.Name}, nil
}

func (readNode) ForgetReader(_ context.Context, req api.ReaderRequest) (api.KeptReader, error) {
	return api.KeptReader{Name: req.Name, Seen: time.Now().Add(-time.Hour)}, nil
}

func TestBinlogReaderCommands(t *testing.T) {
	var n readNode
	cfg := node(t, &fakeNode{readers: n.readers()},
		apiserver.Handle(api.KeepReader, n.KeepReader), apiserver.Handle(api.ForgetReader, n.ForgetReader))
	for _, c := range []struct{ args, want string }{
		{"", "2:4711   cdc@%    orders x  binlog.000007:1234  3.0 MiB  1h30m\n"},
		{"", "incomplete: member 3 is silent\nnote: cascades are not logged\n"},
		{"", "\ncdc           binlog.000007:1234  3.0 MiB  is connected to member 2\n"},
		{"", "was last seen 1h00m ago; its position has been trimmed from the log\n"},
		{"", "has not connected yet\n"},
		{"-o json", `"position": 1234,`},
		{"keep debezium", "the log is now retained for debezium; it has not connected yet\n"},
		{"allow debezium --accept missing_cascades", "debezium may now read the log without the rows that foreign keys change\n"},
		{"", "allowed to miss cascaded changes: ghost\n"},
		{"forget debezium", "the log is no longer retained for debezium; it was last seen 1h00m ago\n"},
	} {
		args := append([]string{"readers"}, strings.Fields(c.args)...)
		if code, out, errOut := phxsql(t, "", append(args, "--config", cfg)...); code != exitDone || !strings.Contains(out, c.want) {
			t.Errorf("readers %s: exit %d: %s%s", c.args, code, out, errOut)
		}
	}
}

// A node of the previous release lacks the route, and stores the acceptance as a registration.
func TestReaderIsAllowedOnlyWithAcceptance(t *testing.T) {
	names := make(chan string, 2)
	cfg := node(t, &fakeNode{}, apiserver.Handle(api.KeepReader, func(_ context.Context, req api.ReaderRequest) (api.KeptReader, error) {
		names <- req.Name
		return api.KeptReader{}, nil
	}))
	if code, _, errOut := phxsql(t, "", "reader", "allow", "cdc", "--config", cfg); code == exitDone || len(names) > 0 {
		t.Fatalf("without --accept: exit %d: %s", code, errOut)
	}
	code, _, errOut := phxsql(t, "", "reader", "allow", "cdc", "--accept", "missing_cascades", "--config", cfg)
	if code != exitDone || len(names) != 1 || <-names != "missing_cascades:cdc" {
		t.Errorf("exit %d: %s", code, errOut)
	}
}
