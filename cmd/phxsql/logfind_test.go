package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
)

// findNode is a fake node with three changes in its log. It records the query that it receives.
type findNode struct {
	query *api.LogQuery
}

func (n findNode) FindChanges(_ context.Context, q api.LogQuery, f func(api.LogChange) error) error {
	*n.query = q
	text := func(s string) *string { return &s }
	at := time.Date(2026, 12, 18, 9, 42, 7, 0, time.UTC)
	for _, c := range []api.LogChange{
		{GTID: "u:1", Kind: api.LogUpdate, Table: "shop.orders",
			Before: []api.LogValue{{Column: "id", Value: text("42")}, {Column: "note", Value: nil}, {Column: "doc", Value: text("{}")}},
			After:  []api.LogValue{{Column: "id", Value: text("42")}, {Column: "note", Value: text("it's\x1b[2J")}, {Column: "doc", Partial: true}}},
		{GTID: "u:1", Kind: api.LogDelete, Table: "shop.orders", Before: []api.LogValue{{Column: "@1", Value: text("7")}}, Incomplete: true},
		{GTID: "u:2", Kind: api.LogStatement, Schema: "shop", Text: "DROP TABLE\n x"},
	} {
		c.Committed = at
		if err := f(c); err != nil {
			return err
		}
	}
	return api.NotFound("no_such_transaction", "the log on this node does not contain u:3", "it is trimmed")
}

func TestLogFindCommand(t *testing.T) {
	var query api.LogQuery
	cfg := node(t, &fakeNode{}, apiserver.HandleStream(api.FindChanges, findNode{&query}.FindChanges))
	code, out, errOut := phxsql(t, "", "log", "find", "--config", cfg, "--table", "shop.orders", "--key", "42", "--since", "2026-12-18 10:42:07 +01:00")
	for _, want := range []string{
		"  update  shop.orders  id=42  note=NULL -> 'it\\'s\\x1b[2J'  doc='{}' -> (partial update)\n",
		"  delete  shop.orders  @1=7  (the log does not have the other columns)\n", "  in shop: DROP TABLE x\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in\n%s", want, out)
		}
	}
	if code != exitFailed || !strings.Contains(errOut, "does not contain u:3") ||
		!strings.Contains(errOut, "hint: it is trimmed") || strings.Count(out, "u:1") != 1 {
		t.Errorf("exit %d: %s%s", code, out, errOut)
	}
	if !query.From.Equal(time.Date(2026, 12, 18, 9, 42, 7, 0, time.UTC)) || !query.To.IsZero() || len(query.Tables) != 1 || len(query.Keys) != 1 {
		t.Errorf("asked for %+v", query)
	}
	if _, out, _ := phxsql(t, "", "log", "find", "--config", cfg, "-o", "json"); !strings.Contains(out, `{"column":"note","value":null}`) {
		t.Errorf("as JSON:\n%s", out)
	}
	for _, wrong := range [][]string{
		{"--table", "orders"}, {"--since", "yesterday"}, {"--gtid", "7"}, {"--since", "2026-12-18 10:42", "--until", "2026-12-18 10:41"},
	} {
		if code, _, errOut := phxsql(t, "", append([]string{"log", "find", "--config", cfg}, wrong...)...); code != exitUsage || errOut == "" {
			t.Errorf("%v: exit %d: %s", wrong, code, errOut)
		}
	}
}

func TestLogFindDoesNotTruncateLongStatements(t *testing.T) {
	text := "DROP TABLE " + strings.Repeat("other, ", 20) + "orders"
	if got := changeLine(api.LogChange{Kind: api.LogStatement, Text: text + "\x1b\n"}); !strings.HasSuffix(got, text) {
		t.Errorf("got %q", got)
	}
}
