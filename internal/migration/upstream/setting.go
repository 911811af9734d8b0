package upstream

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// The replicated settings of this package. Their values are JSON.
const (
	Key         = "follow"          // State
	MarkKey     = journal.MarkKey   // Mark
	endedKey    = "follow.ended"    // Ended
	pausedKey   = "follow.paused"   // api.FollowPause
	decisionKey = "follow.decision" // decision
	refusalKey  = "follow.refusal"  // refusal
)

// systemAuthor is the author of settings changes that no operator requested.
const systemAuthor = "phxsql"

func encode(v any) (string, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return "", fmt.Errorf("encode setting: %w", err)
	}
	return string(b), nil
}

// decode reads a setting, and reports false if it is absent or unreadable.
func decode(s *journal.Settings, key string, into any) bool {
	return json.Unmarshal([]byte(s.Values[key].Value), into) == nil
}

// fitsSetting reports whether one change can hold a value.
func fitsSetting(v any) bool {
	text, _ := encode(v)
	quoted, _ := encode(text)
	return len(quoted) < entry.MaxChange-1024
}

func changeOf(by string, set map[string]any, unset ...string) (c entry.Change, err error) {
	c = entry.Change{By: by, Set: map[string]string{}, Unset: unset}
	for key, v := range set {
		if c.Set[key], err = encode(v); err != nil {
			return entry.Change{}, err
		}
	}
	return c, nil
}

// store sets one setting. It fails if the import has ended.
func (n *node) store(ctx context.Context, key string, v any) error {
	_, err := n.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if _, ok := Followed(now); !ok {
			return entry.Change{}, errStateChanged
		}
		return changeOf(systemAuthor, map[string]any{key: v})
	})
	return err
}

// update changes the state of the import. It does nothing if there is none, or edit reports false.
func (n *node) update(ctx context.Context, edit func(*State) bool) error {
	_, err := n.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		st, ok := Followed(now)
		if !ok || !edit(&st) {
			return entry.Change{}, nil
		}
		return changeOf(systemAuthor, map[string]any{Key: st})
	})
	return err
}

// importKeys returns the settings that are removed when an import ends.
func importKeys(now *journal.Settings) (keys []string) {
	for _, key := range []string{Key, MarkKey, pausedKey, decisionKey, refusalKey} {
		if _, ok := now.Values[key]; ok {
			keys = append(keys, key)
		}
	}
	return keys
}
