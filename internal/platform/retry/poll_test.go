package retry

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestPollingEndsOnSuccessErrorOrTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		third := func() bool { calls++; return calls == 3 }
		if err := Until(t.Context(), time.Second, third); err != nil || calls != 3 {
			t.Errorf("when the condition holds: %v after %d calls", err, calls)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := Until(ctx, time.Second, third); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("when the context ends: %v", err)
		}
		calls = 0
		if ok, err := Within(t.Context(), time.Second, time.Second, func() (bool, error) { return third(), nil }); ok || err != nil || calls != 2 {
			t.Errorf("at the limit: %v, %v after %d calls", ok, err, calls)
		}
		if _, err := Within(t.Context(), time.Hour, time.Second, func() (bool, error) { return false, io.EOF }); !errors.Is(err, io.EOF) {
			t.Errorf("after an error: %v", err)
		}
	})
}
