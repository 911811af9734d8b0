package main

import (
	"context"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
)

// busyNode is a fake node with a client that runs a multiline statement.
type busyNode struct{}

func (busyNode) Sessions(context.Context) (api.SessionList, error) {
	return api.SessionList{Sessions: []api.Session{{
		Server: 1, ID: 4711, Via: 2, Port: "rw", Client: "10.0.0.7:51234", TLS: true, User: "app", Schema: "shop",
		Command: "Query", State: "executing", Seconds: 3, Statement: rowdata.Value("SELECT *\n\x1b[31mFROM t WHERE " + strings.Repeat("a", 100)),
	}}, Incomplete: []string{"member 3 is silent"}}, nil
}

func (busyNode) EndSession(_ context.Context, req api.EndSessionRequest) (api.EndSessionResult, error) {
	return api.EndSessionResult{Session: api.Session{Server: req.Server, ID: req.ID, User: "app", Client: "10.0.0.7:51234"}}, nil
}

func TestSessionCommands(t *testing.T) {
	var n busyNode
	cfg := node(t, &fakeNode{}, apiserver.HandleResource(api.ListSessions, n.Sessions), apiserver.HandleEndSession(n.EndSession))
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"", "1:4711   10.0.0.7:51234  2    rw    yes  app   shop", exitDone},
		{"", "SELECT * [31mFROM t WHERE aaa", exitDone},
		{"", "incomplete: member 3 is silent", exitDone},
		{"-o json", `"statement": "SELECT *\n\u001b[31m`, exitDone},
		{"end 1:4711", "ended session 1:4711 of app from 10.0.0.7:51234", exitDone},
		{"end 4711", "MEMBER:ID", exitUsage},
		{"end", "SESSION", exitUsage},
	} {
		args := append([]string{"sessions"}, strings.Fields(c.args)...)
		code, out, errOut := phxsql(t, "", append(args, "--config", cfg)...)
		if code != c.code || !strings.Contains(out+errOut, c.want) || strings.Contains(out, "\x1b") {
			t.Errorf("sessions %s: exit %d: %s%s", c.args, code, out, errOut)
		}
	}
}
