package clientlog

import (
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestSlowQueriesAreSearchedRankedAndGrouped(t *testing.T) {
	files := []*file{testFile(t, 1), testFile(t, 2)}
	for i, s := range []struct {
		schema, text string
		seconds      int
	}{
		{"shop", "UPDATE carts SET note = 'Gift'", 8}, {"shop", "SELECT a FROM t WHERE b IN (1, 2)", 4}, {"shop", "select `a` from t where b in (3)", 5},
		{"hr", "SELECT a FROM t WHERE b IN (4)", 2}, {"shop", "SELECT a FROM t WHERE b IN (5)", 3}, {"shop", "SELECT a FROM t WHERE b IN (5); DO 1", 1},
	} {
		e := query(s.text, 0, 1)
		e.At = time.Now()
		e.Schema, e.Took = s.schema, time.Duration(s.seconds)*time.Second
		put(files[i%2], new(describer).slow(e)...)
	}
	groups, _ := readAll(t, api.ClientLogQuery{Group: true}, files...)
	if g := groups[0]; g.Event != api.RecordGroup || g.Count != 3 || g.TotalSeconds != 12 {
		t.Fatalf("%+v", g)
	}
	for q, want := range map[api.ClientLogQuery]string{
		{Search: "nOTE", Limit: 1}:               "[8]",
		{Search: "gift"}:                         "[]",
		{Search: "CARTS"}:                        "[8]",
		{Schema: "hr"}:                           "[2]",
		{Digest: groups[0].Digest[:8], Limit: 3}: "[5 2 3]",
		{Slowest: true, Limit: 2}:                "[8 5]",
		{Group: true}:                            "[5 8 2 1]",
		{Group: true, Slowest: true, Limit: 1}:   "[8]",
	} {
		records, gaps := readAll(t, q, files...)
		var seconds []float64
		for _, r := range records {
			seconds = append(seconds, r.Seconds)
		}
		if fmt.Sprint(seconds) != want || len(gaps) > 0 {
			t.Errorf("%+v: %v, %q; want %s", q, seconds, gaps, want)
		}
	}
}
