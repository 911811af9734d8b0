package activity

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

var digestPrefix = regexp.MustCompile(`^[0-9a-f]{4,64}$`)

// FindStatement returns the statement whose digest begins with a prefix, from the history of any
// member. If the statement has run in several default databases, Schema is empty. The errors are
// bad_digest, unknown_digest and ambiguous_digest.
func (r *Recorder) FindStatement(ctx context.Context, prefix string) (api.Statement, error) {
	if prefix = strings.ToLower(prefix); !digestPrefix.MatchString(prefix) {
		return api.Statement{}, badDigest(prefix)
	}
	all, incomplete := r.search(ctx, prefix)
	return uniqueStatement(prefix, all, incomplete)
}

// search returns the statements in the whole history whose digest begins with a prefix. The
// statements of the last few minutes come first, ordered by the time that they took.
func (r *Recorder) search(ctx context.Context, prefix string) (found []api.Statement, incomplete []string) {
	for _, res := range statementResolutions {
		// Search the statistics at every resolution: 10 seconds, 1 minute and 10 minutes. The
		// coarsest resolution alone is not enough, because each interval keeps only its most
		// expensive statements. A statement can appear in a 10-second interval, but not in the
		// minute that contains that interval.
		now := time.Now()
		q := newTopQuery(api.TimeRange{From: now.Add(-res.length), To: now}, now)
		q.Digest = prefix
		var all ranking
		all, incomplete = r.rank(ctx, q)
		found = append(found, all.statements()...)
	}
	return found, incomplete
}

// statements lists the statements of a ranking, the most expensive one first.
func (r ranking) statements() (list []api.Statement) {
	for _, s := range r.top(len(r)) {
		list = append(list, s.Statement)
	}
	return list
}

func badDigest(prefix string) error {
	return api.BadRequest("bad_digest", fmt.Sprintf("%.70q is not a statement digest", prefix), "give 4 to 64 hexadecimal digits, as 'phxsql top' shows them")
}

// uniqueStatement merges the statements that were found for a digest prefix into one. It returns an error
// unless they all have the same digest.
func uniqueStatement(prefix string, found []api.Statement, incomplete []string) (api.Statement, error) {
	if len(found) == 0 {
		reason := strings.Join(append([]string{"no recorded statement has the digest " + prefix}, incomplete...), "; ")
		return api.Statement{}, api.NotFound("unknown_digest", reason, "'phxsql top --last 24h' lists the statements")
	}
	s, digests := found[0], []string{}
	for _, other := range found {
		digests = append(digests, other.Digest)
		if other.Schema != s.Schema {
			s.Schema = ""
		}
		s.System = s.System && other.System
	}
	if digests = slices.Compact(slices.Sorted(slices.Values(digests))); len(digests) > 1 {
		return api.Statement{}, api.BadRequest("ambiguous_digest",
			fmt.Sprintf("%d digests begin with %s, such as %s and %s", len(digests), prefix, digests[0], digests[1]), "give more digits")
	}
	return s, nil
}
