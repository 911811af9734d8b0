package apiserver

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestResultsOfLogSearchAreStreamed(t *testing.T) {
	var asked api.LogQuery
	find := HandleStream(api.FindChanges, func(_ context.Context, q api.LogQuery, f func(api.LogChange) error) error {
		asked = q
		if err := f(api.LogChange{GTID: "u:1", Kind: api.LogStatement, Text: "x"}); err != nil {
			return err
		}
		if len(q.Keys) > 0 {
			return api.NotFound("no_such_transaction", "it is gone", "")
		}
		return nil
	})
	c := client(t, serve(t, &fakeNode{}, Options{Handlers: []Handler{find}}))
	seen := 0
	count := func(api.LogChange) error { seen++; return nil }
	q := api.LogQuery{From: time.Unix(5, 7000).UTC(), Tables: []string{"a.b", "a.c"}, GTIDs: ""}
	if err := api.FindChanges.Call(t.Context(), c, q, count); err != nil || seen != 1 || !asked.From.Equal(q.From) || len(asked.Tables) != 2 {
		t.Errorf("found %d, asked for %+v: %v", seen, asked, err)
	}
	var e *api.Error
	if err := api.FindChanges.Call(t.Context(), c, api.LogQuery{Keys: []string{"1"}}, count); !errors.As(err, &e) ||
		e.Name != "no_such_transaction" || seen != 2 {
		t.Errorf("an error after the first result: %v", err)
	}
	for name, wrong := range map[string]api.LogQuery{
		"bad_gtid": {GTIDs: "x"}, "bad_table": {Tables: []string{"orders"}}, "bad_range": {From: time.Unix(2, 0), To: time.Unix(1, 0)},
	} {
		if err := api.FindChanges.Call(t.Context(), c, wrong, count); !errors.As(err, &e) || e.Name != name {
			t.Errorf("%s: %v", name, err)
		}
	}
	stop := errors.New("stop")
	if err := api.FindChanges.Call(t.Context(), c, q, func(api.LogChange) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("the caller's error: %v", err)
	}
}

func TestResultOfLogSearchArrivesBeforeSearchEnds(t *testing.T) {
	find := HandleStream(api.FindChanges, func(ctx context.Context, _ api.LogQuery, f func(api.LogChange) error) error {
		err := f(api.LogChange{GTID: "u:1", Kind: api.LogStatement, Text: "x"})
		<-ctx.Done() // the search continues until the client disconnects
		return err
	})
	c := client(t, serve(t, &fakeNode{}, Options{Handlers: []Handler{find}}))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	received := errors.New("received")
	if err := api.FindChanges.Call(ctx, c, api.LogQuery{}, func(api.LogChange) error { return received }); !errors.Is(err, received) {
		t.Errorf("no result arrived: %v", err)
	}
}
