package activity

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
)

func TestDigestPrefixMustSelectOneDigest(t *testing.T) {
	var s statements
	s.add(start, []diagnostics.Digest{
		{Schema: "a", Digest: "abcd01", Text: "SELECT ?", Count: 1},
		{Schema: "b", Digest: "abcd01", Text: "SELECT ?", Count: 1},
		{Schema: "a", Digest: "abcd02", Text: "x" + strings.Repeat("表", maxText), Count: 1},
	})
	find := func(prefix string) (api.Statement, error) {
		q := newTopQuery(api.TimeRange{From: start, To: start.Add(1)}, start)
		q.Digest = prefix
		list, _ := s.read(q, 1)
		var found []api.Statement
		for _, x := range list {
			found = append(found, x.Statement)
		}
		return uniqueStatement(prefix, found, nil)
	}
	if got, err := find("abcd01"); err != nil || got != (api.Statement{Digest: "abcd01", Text: "SELECT ?"}) {
		t.Errorf("a statement of two databases: %+v, %v", got, err)
	}
	if got, err := find("abcd02"); err != nil || got.Schema != "a" || !got.Truncated {
		t.Errorf("a long statement: %+v, %v", got, err)
	}
	for prefix, want := range map[string]string{"abcd": "ambiguous_digest", "abce": "unknown_digest"} {
		if _, err := find(prefix); err == nil || api.ToError(err).Name != want {
			t.Errorf("%s: got %v, want %s", prefix, err, want)
		}
	}
}

func TestTextWithHiddenNamesIsNoPattern(t *testing.T) {
	if d := parseDigest("ab", "UPDATE `t` SET `a` = `?`", 1024); d.usable() {
		t.Errorf("a rule would get the pattern %q, which matches nothing", d.Pattern)
	}
}
