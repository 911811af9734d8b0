package sqladmin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
)

func TestOnlyTimeoutsAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for timeouts, want := range map[int]error{0: io.EOF, 20: nil, 1 << 20: context.DeadlineExceeded} {
			_, err := Patiently(t.Context(), func(context.Context) (int, error) {
				timeouts--
				if timeouts >= 0 {
					return 0, fmt.Errorf("read the replica status: %w", context.DeadlineExceeded)
				}
				return 0, want
			})
			if !errors.Is(err, want) || timeouts < -1 {
				t.Errorf("got %v with %d timeouts left, want %v", err, timeouts, want)
			}
		}
	})
}
