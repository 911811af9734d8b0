package activity

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
)

var digestPrefix = regexp.MustCompile(`^[0-9a-f]{4,64}$`)

// FindPattern returns the digest that begins with a prefix, and the pattern of its statement. It searches the
// history of all members. It asks their servers only if the statement is not there, because it has never finished, or
// if the history has only its beginning. The errors are bad_digest, unknown_digest, ambiguous_digest and bad_rule.
func (r *Recorder) FindPattern(ctx context.Context, prefix string) (string, fingerprint.Pattern, error) {
	if prefix = strings.ToLower(prefix); !digestPrefix.MatchString(prefix) {
		return "", "", badDigest(prefix)
	}
	recorded, incomplete := r.search(ctx, prefix)
	var found []digestPattern
	for _, s := range recorded {
		size := fingerprint.DefaultDigestSize
		if s.Truncated {
			size = 0
		}
		found = append(found, parseDigest(s.Digest, s.Text, size))
	}
	if !slices.ContainsFunc(found, digestPattern.usable) {
		replies, _ := askServers(ctx, r.o, callPatterns, prefix) // search has reported such an error
		answers, failed := peers.Split(replies)
		found, incomplete = append(slices.Concat(answers...), found...), append(incomplete, failed...)
	}
	return uniquePattern(prefix, found, incomplete)
}

func uniquePattern(prefix string, found []digestPattern, incomplete []string) (string, fingerprint.Pattern, error) {
	var all []api.Statement
	for _, x := range found {
		all = append(all, api.Statement{Digest: x.Digest})
	}
	if _, err := uniqueStatement(prefix, all, incomplete); err != nil {
		return "", "", err
	}
	if i := slices.IndexFunc(found, digestPattern.usable); i >= 0 {
		return found[i].Digest, found[i].Pattern, nil
	}
	return "", "", api.BadRequest("bad_rule", found[0].Fault,
		"use the digest that 'phxsql top' shows for a session that runs the statement, or give the statement with --statement")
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
