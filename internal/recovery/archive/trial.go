package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Trial is what came of the newest trial restore. It stands in the archive unsealed, so it names
// nothing that clients have stored.
type Trial struct {
	At time.Time `json:"at"` // when it ended
	// Good is when the last one ended that found everything right; zero: none has yet.
	Good time.Time `json:"good,omitzero"`
	Copy string    `json:"copy"` // the ID of the copy that it began with
	// Wrong is what was wrong; empty: nothing. Failures counts the trials since the last good one.
	Wrong    string `json:"wrong,omitempty"`
	Failures int    `json:"failures,omitempty"`
}

const trialName = "trial"

// PutTrial writes it.
func (a *Archive) PutTrial(ctx context.Context, t Trial) error {
	b, err := json.Marshal(t)
	if err != nil {
		return fmt.Errorf("encode %s: %w", trialName, err)
	}
	return a.store.Put(ctx, trialName, append(b, '\n'))
}

// Trial returns the newest one; the zero Trial if there was none, or if what is there cannot be
// read: the next one writes it anew.
func (a *Archive) Trial(ctx context.Context) (Trial, error) {
	var t Trial
	b, err := a.store.Get(ctx, trialName)
	if errors.Is(err, ErrNotFound) {
		return t, nil
	}
	if err == nil && json.Unmarshal(b, &t) != nil {
		t = Trial{}
	}
	return t, err
}
