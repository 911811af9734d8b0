package entry

import (
	"encoding/json"
	"fmt"
	"time"
)

// MaxChange is the maximum size of an encoded Change in bytes.
const MaxChange = 64 << 10

// Change is the body of a Settings value: one change of the cluster-wide settings. A Change works
// like a compare-and-swap: it takes effect only if the settings are still the version on which it
// is based; see Change.After. Without this check, two concurrent changes that are each valid could
// combine into invalid settings.
//
// It is encoded as JSON. Older releases ignore unknown fields, so any new field must be safe to
// ignore.
type Change struct {
	Format int `json:"format"` // 1
	// After identifies the version of the settings on which this change is based. It is the log
	// instance of the latest earlier change that took effect, or 0 if there was none.
	After uint64 `json:"after"`
	// At is the time on the proposing node's clock, and By is the self-reported author. Both are
	// informational.
	At time.Time `json:"at"`
	By string    `json:"by,omitempty"`
	// Set assigns values to keys, and Unset removes keys. Values are strings, as in a configuration
	// file; this package does not validate them.
	Set   map[string]string `json:"set,omitempty"`
	Unset []string          `json:"unset,omitempty"`
}

// Assign adds the assignment of an encoded value to the change.
func (c *Change) Assign(key, value string) {
	if c.Set == nil {
		c.Set = map[string]string{}
	}
	c.Set[key] = value
}

// Encode returns the change as JSON, with the Format field set to the current version.
func (c Change) Encode() ([]byte, error) {
	c.Format = 1
	b, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode change of settings: %w", err)
	}
	if len(b) > MaxChange {
		return nil, fmt.Errorf("encode change of settings: %d bytes, limit %d", len(b), MaxChange)
	}
	return b, nil
}

// DecodeChange decodes the body of a Settings value.
func DecodeChange(b []byte) (Change, error) {
	var c Change
	if len(b) > MaxChange {
		return c, fmt.Errorf("decode change of settings: %d bytes: %w", len(b), ErrMalformed)
	}
	if err := json.Unmarshal(b, &c); err != nil {
		return c, fmt.Errorf("decode change of settings: %w: %w", err, ErrMalformed)
	}
	if c.Format != 1 {
		return c, fmt.Errorf("decode change of settings: format %d: %w", c.Format, ErrMalformed)
	}
	return c, nil
}
