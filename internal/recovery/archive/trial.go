package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Trial is the result of the latest test restore. It is stored unencrypted, so it must not contain
// user data.
type Trial struct {
	At time.Time `json:"at"` // when the test restore ended
	// LastSuccess is when the last successful test restore ended, or zero if there was none.
	LastSuccess time.Time `json:"good,omitzero"`
	Copy        string    `json:"copy"` // the ID of the full backup that was restored
	// Partial is set if the test restore compared only some of the restored rows with the cluster's
	// rows.
	Partial bool `json:"partial,omitempty"`
	// Failure describes why the test restore failed, and is empty on success. Failures counts the
	// failed test restores since the last success.
	Failure  string `json:"wrong,omitempty"`
	Failures int    `json:"failures,omitempty"`
}

const trialName = "trial"

// PutTrial records the result of a test restore.
func (a *Archive) PutTrial(ctx context.Context, t Trial) error {
	b, err := json.Marshal(t)
	if err != nil {
		return fmt.Errorf("encode %s: %w", trialName, err)
	}
	return a.store.Put(ctx, trialName, append(b, '\n'))
}

// Trial returns the result of the latest test restore. It returns the zero Trial if the record is
// missing or cannot be parsed; the next test restore rewrites it.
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
