package activity

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
	"github.com/phxsql/phxsql/paxos"
)

// maxSeen limits sessionCache.seen. At the limit, an arbitrary entry is forgotten.
const maxSeen = 2 * api.MaxActiveSessions

// digestPattern is the pattern that a rule needs for a digest, or the reason why there is none.
type digestPattern struct {
	Digest  string              `json:"digest"`
	Pattern fingerprint.Pattern `json:"pattern,omitempty"`
	Fault   string              `json:"fault,omitempty"`
}

func (d digestPattern) usable() bool { return d.Pattern != "" }

func parseDigest(digest, text string, size int) digestPattern {
	if strings.Contains(text, logtext.HiddenName) {
		return digestPattern{Digest: digest, Fault: "the statement has always failed, so some of its names are not recorded"}
	}
	p, err := fingerprint.ParseDigestText(text, size)
	if err != nil {
		return digestPattern{Digest: digest, Fault: err.Error()}
	}
	return digestPattern{Digest: digest, Pattern: p}
}

// addDigests gives each running statement a digest, and remembers its pattern for a rule. It computes the digest
// from the statement's text if MySQL's digest is truncated or missing. MySQL 8 has none for a prepared statement.
func (c *sessionCache) addDigests(ctx context.Context, list []api.ActiveSession, connections map[string]uint32,
	current map[uint32]diagnostics.CurrentStatement,
) error {
	size, err := c.server.DigestSize(ctx)
	if err != nil {
		return err
	}
	lacking := map[uint32]*api.ActiveSession{}
	for i := range list {
		s, id := &list[i], connections[list[i].Name()]
		if s.Internal || (s.Command != "Query" && s.Command != "Execute") {
			continue
		}
		if d := parseDigest(current[id].Digest, current[id].Normalized, size); d.usable() && d.Digest != "" {
			s.Digest = c.remember(d.Digest, d.Pattern)
		} else {
			lacking[id] = s
		}
	}
	texts, err := c.server.RunningTexts(ctx, slices.Collect(maps.Keys(lacking)))
	for id, text := range texts {
		if sent := current[id].Text; syntax.HeadingOf(sent, sqltext.Mode{}).Is("call") && len(sent) < sqladmin.MaxStatement {
			text = sent // the process list shows a statement of the procedure
		}
		if p, err := fingerprint.Parse(text); err == nil {
			lacking[id].Digest = c.remember(p.Digest(), p)
		}
	}
	return err
}

// remember stores the pattern of a digest, and returns the digest.
func (c *sessionCache) remember(digest string, p fingerprint.Pattern) string {
	if c.seen == nil {
		c.seen = map[string]fingerprint.Pattern{}
	}
	delete(c.seen, digest)
	for other := range c.seen {
		if len(c.seen) < maxSeen {
			break
		}
		delete(c.seen, other)
	}
	c.seen[digest] = p
	return digest
}

// patterns returns the statements of this node's server whose digest begins with a prefix, including those that
// are running.
func (c *sessionCache) patterns(ctx context.Context, _ paxos.NodeID, prefix string) ([]digestPattern, error) {
	if c.server == nil || !digestPrefix.MatchString(prefix) {
		return nil, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if found := c.recall(prefix); found != nil {
		return found, nil
	}
	if _, err := c.read(ctx); err != nil {
		return nil, err
	}
	found := c.recall(prefix)
	size, err := c.server.DigestSize(ctx)
	if err != nil {
		return nil, err
	}
	texts, err := c.server.DigestTexts(ctx, prefix)
	for digest, text := range texts {
		found = append(found, parseDigest(digest, text, size))
	}
	return found, err
}

func (c *sessionCache) recall(prefix string) (found []digestPattern) {
	for digest, p := range c.seen {
		if strings.HasPrefix(digest, prefix) {
			found = append(found, digestPattern{Digest: digest, Pattern: p})
		}
	}
	return found
}
