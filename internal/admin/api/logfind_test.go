package api

import (
	"context"
	"errors"
	"testing"
	"time"
)

type findingNode struct {
	*fakeNode
	asked *LogQuery
}

func (n findingNode) FindChanges(_ context.Context, q LogQuery, f func(LogChange) error) error {
	*n.asked = q
	if err := f(LogChange{GTID: "u:1", Kind: LogStatement, Text: "x"}); err != nil {
		return err
	}
	if len(q.Keys) > 0 {
		return NotFound("no_such_transaction", "it is gone", "")
	}
	return nil
}

func TestFindChanges(t *testing.T) {
	var asked LogQuery
	c := client(t, serve(t, findingNode{&fakeNode{}, &asked}, nil, nil))
	seen := 0
	count := func(LogChange) error { seen++; return nil }
	q := LogQuery{From: time.Unix(5, 7000).UTC(), Tables: []string{"a.b", "a.c"}, GTIDs: ""}
	if err := c.FindChanges(t.Context(), q, count); err != nil || seen != 1 || !asked.From.Equal(q.From) || len(asked.Tables) != 2 {
		t.Errorf("found %d, asked for %+v: %v", seen, asked, err)
	}
	var e *Error
	if err := c.FindChanges(t.Context(), LogQuery{Keys: []string{"1"}}, count); !errors.As(err, &e) || e.Name != "no_such_transaction" || seen != 2 {
		t.Errorf("an error after the first result: %v", err)
	}
	for name, wrong := range map[string]LogQuery{
		"bad_gtid": {GTIDs: "x"}, "bad_table": {Tables: []string{"orders"}}, "bad_range": {From: time.Unix(2, 0), To: time.Unix(1, 0)},
	} {
		if err := c.FindChanges(t.Context(), wrong, count); !errors.As(err, &e) || e.Name != name {
			t.Errorf("%s: %v", name, err)
		}
	}
	stop := errors.New("stop")
	if err := c.FindChanges(t.Context(), q, func(LogChange) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("the caller's error: %v", err)
	}
}
