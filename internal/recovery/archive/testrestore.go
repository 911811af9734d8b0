package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// TestRestore is the result of the latest test restore. It is stored unencrypted, so it must not contain
// user data.
type TestRestore struct {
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

const testRestoreName = "trial"

// PutTestRestore records the result of a test restore.
func (a *Archive) PutTestRestore(ctx context.Context, t TestRestore) error {
	b, err := json.Marshal(t)
	if err != nil {
		return fmt.Errorf("encode %s: %w", testRestoreName, err)
	}
	return a.testRestore.put(ctx, append(b, '\n'))
}

// TestRestore returns the result of the latest test restore. It returns the zero Trial if the record is
// missing or cannot be parsed; the next test restore rewrites it.
func (a *Archive) TestRestore(ctx context.Context) (TestRestore, error) {
	var t TestRestore
	b, err := a.testRestore.get(ctx)
	if errors.Is(err, ErrNotFound) {
		return t, nil
	}
	if err == nil && json.Unmarshal(b, &t) != nil {
		t = TestRestore{}
	}
	return t, err
}
