package main

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestRemovalWarnsOfLastCopyOfReadersLog(t *testing.T) {
	n := &fakeNode{status: healthy()}
	for i := range n.status.Members {
		n.status.Members[i].Log = api.Log{First: 100, Chosen: 200}
	}
	n.status.Members[1].Log.First = 5
	list := api.ReaderList{Kept: []api.KeptReader{
		{Name: "behind", Kept: 1, Through: 50}, {Name: "new", Kept: 20}, {Name: "recent", Kept: 1, Through: 99}, {Name: "lost", Kept: 1, Through: 2},
	}}
	n.readers = list
	cfg := node(t, n)
	for args, warns := range map[string]bool{"member remove 2": true, "member replace node2 --with 5=db5": true, "member remove 1": false} {
		code, _, errOut := phxsql(t, "", append(strings.Fields(args), "--config", cfg)...)
		for _, r := range list.Kept {
			want := warns && (r.Name == "behind" || r.Name == "new")
			if code != exitDone || strings.Contains(errOut, "only node2 has the log that reader "+r.Name+" needs") != want {
				t.Errorf("%s, reader %s: exit %d: %s", args, r.Name, code, errOut)
			}
		}
	}
}
