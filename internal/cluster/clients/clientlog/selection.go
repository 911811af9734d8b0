package clientlog

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxGroups limits the groups of one search. The statements of further groups are counted as missing.
const maxGroups = 5000

// selection filters, groups, orders and limits the merged records of all members.
type selection struct {
	query api.ClientLogQuery
	send  func(api.ClientRecord) error

	held      []api.ClientRecord
	groups    map[groupKey]int // indexes into held
	ungrouped int
}

type groupKey struct{ digest, schema string }

func newSelection(q api.ClientLogQuery, send func(api.ClientRecord) error) *selection {
	return &selection{query: q, send: send, groups: map[groupKey]int{}}
}

// needsAll reports whether the result can have other records than each member's newest.
func (s *selection) needsAll() bool {
	q := &s.query
	return q.Group || q.Slowest || q.Schema != "" || q.Digest != "" || q.Search != ""
}

// add takes the records in the order of their times.
func (s *selection) add(r api.ClientRecord) error {
	q := &s.query
	r.Digest = digestOf(r.Normalized)
	if r.Event == api.RecordQuery || r.Event == api.RecordPrepare { // a member of the previous release sends the literals
		r.Statement = rowdata.Value(r.Normalized)
	}
	switch {
	case !matches(q, &r), !strings.HasPrefix(r.Digest, strings.ToLower(q.Digest)):
	case q.Group:
		s.addToGroup(r)
	case q.Slowest:
		s.held = append(s.held, r)
		if len(s.held) >= 2*api.MaxClientRecords {
			s.rank()
		}
	case q.Limit > 0:
		s.held = append(s.held[max(0, len(s.held)+1-q.Limit):], r)
	default:
		return s.send(r)
	}
	return nil
}

// digestOf returns one digest for all statements of a text, or "" if it has none.
func digestOf(text string) string {
	var digests []string
	for f := range fingerprint.Each(text, sqltext.Mode{}) {
		digests = append(digests, f.Digest())
	}
	all := strings.Join(digests, "")
	if len(digests) > 1 {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(all)))
	}
	return all
}

func (s *selection) addToGroup(r api.ClientRecord) {
	key := groupKey{r.Digest, r.Schema}
	i, exists := s.groups[key]
	if !exists {
		if len(s.held) == maxGroups {
			s.ungrouped++
			return
		}
		i = len(s.held)
		s.groups[key] = i
		s.held = append(s.held, r)
	}
	group := &s.held[i]
	count, total := group.Count+1, group.TotalSeconds+r.Seconds
	if r.Seconds > group.Seconds {
		*group = r
	}
	group.Event = api.RecordGroup
	group.Count, group.TotalSeconds = count, total
}

// rank orders the held records, and discards those beyond the limit.
func (s *selection) rank() {
	slices.SortStableFunc(s.held, func(a, b api.ClientRecord) int {
		if s.query.Slowest {
			return cmp.Compare(b.Seconds, a.Seconds)
		}
		return cmp.Compare(b.TotalSeconds, a.TotalSeconds)
	})
	s.held = s.held[:min(len(s.held), cmp.Or(s.query.Limit, api.MaxClientRecords))]
}

// rest returns the part of the result that add has not sent.
func (s *selection) rest() []api.ClientRecord {
	if s.query.Group || s.query.Slowest {
		s.rank()
	}
	if s.ungrouped == 0 {
		return s.held
	}
	reason := fmt.Sprintf("%d statements are beyond the limit of %d groups; choose a shorter time range", s.ungrouped, maxGroups)
	return append(s.held, api.ClientRecord{Time: time.Now().UTC(), Event: api.RecordIncomplete, Reason: reason})
}
