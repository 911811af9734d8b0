package journal

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"strings"

	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// WatchFunc returns the settings in effect, and a channel that is closed when they change; see
// Journal.Settings.
type WatchFunc = func() (*Settings, <-chan struct{})

// ChangeFunc changes the replicated settings. It passes the current settings to compute, proposes
// the change that compute returns, and waits until the change has taken effect. It returns the new
// settings. An empty change is not proposed. A ChangeFunc works only on the leader.
type ChangeFunc = func(ctx context.Context, compute func(now *Settings) (entry.Change, error)) (*Settings, error)

// Key is the name of a setting whose value has the type T. A string is stored as it is, and any other
// type as JSON. Both the name and the encoding are part of the log format.
type Key[T any] string

// IsSet reports whether the setting has a value, even if this release cannot decode that value.
func (k Key[T]) IsSet(s *Settings) bool {
	_, ok := s.Values[string(k)]
	return ok
}

// Stored returns the encoded value and the change that set it. The result is zero if the setting
// has no value.
func (k Key[T]) Stored(s *Settings) Setting { return s.Values[string(k)] }

// ChangedAt returns the log position of the change that set the value, or 0 if it is not set.
func (k Key[T]) ChangedAt(s *Settings) paxos.Instance { return k.Stored(s).Instance }

// Lookup returns the value. It returns the zero value and false if the setting is not set or cannot
// be decoded.
func (k Key[T]) Lookup(s *Settings) (value T, ok bool) {
	stored, ok := s.Values[string(k)]
	if !ok {
		return value, false
	}
	value, err := k.Decode(stored.Value)
	return value, err == nil
}

// Get is like Lookup, for a setting whose default is the zero value.
func (k Key[T]) Get(s *Settings) T {
	value, _ := k.Lookup(s)
	return value
}

// Decode decodes a stored value. On error, it returns the zero value.
func (k Key[T]) Decode(text string) (T, error) {
	var value, zero T
	if p, ok := any(&value).(*string); ok {
		*p = text
	} else if err := json.Unmarshal([]byte(text), &value); err != nil {
		return zero, fmt.Errorf("decode setting %s: %w", k, err)
	}
	return value, nil
}

// Set adds the assignment of a value to c.
func (k Key[T]) Set(c *entry.Change, value T) error {
	text, ok := any(value).(string)
	if !ok {
		b, err := json.Marshal(value)
		if err != nil {
			return fmt.Errorf("encode setting %s: %w", k, err)
		}
		text = string(b)
	}
	c.Assign(string(k), text)
	return nil
}

// Unset adds the removal of the setting to the change c. It does nothing if the setting has no
// value in now, the current settings.
func (k Key[T]) Unset(c *entry.Change, now *Settings) {
	if k.IsSet(now) {
		c.Unset = append(c.Unset, string(k))
	}
}

// Change returns a settings change that assigns a value to the setting. The first argument names
// the author of the change.
func (k Key[T]) Change(by string, value T) (entry.Change, error) {
	c := entry.Change{By: by}
	err := k.Set(&c, value)
	return c, err
}

// Store assigns a value to the setting, regardless of its current value. It proposes the assignment
// through the given ChangeFunc.
func (k Key[T]) Store(ctx context.Context, change ChangeFunc, by string, value T) (*Settings, error) {
	return change(ctx, func(*Settings) (entry.Change, error) { return k.Change(by, value) })
}

// Prefix is the common name prefix of a family of settings, for example one setting per token. The
// settings' values have the type T.
type Prefix[T any] string

// Key returns the setting with the given suffix.
func (p Prefix[T]) Key(suffix string) Key[T] { return Key[T](string(p) + suffix) }

// Matches reports whether a setting belongs to the family.
func (p Prefix[T]) Matches(name string) bool { return strings.HasPrefix(name, string(p)) }

// All yields the suffix and the value of each setting of the family, in no particular order. It skips
// values that cannot be decoded.
func (p Prefix[T]) All(s *Settings) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for name := range s.Values {
			if !p.Matches(name) {
				continue
			}
			if value, ok := Key[T](name).Lookup(s); ok && !yield(name[len(p):], value) {
				return
			}
		}
	}
}
