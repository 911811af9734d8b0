package hint

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestSplitSeparatesErrorMessageFromHint(t *testing.T) {
	for _, c := range []struct {
		err          error
		reason, hint string
	}{
		{io.EOF, "EOF", ""},
		{fmt.Errorf("read: %w", Add(io.EOF, "retry")), "read: EOF", "retry"},
		{Add(Add(io.EOF, "inner"), "outer"), "EOF", "outer"},
		{errors.New("disk full (hint: free space (1 GiB))"), "disk full", "free space (1 GiB)"},
		{errors.New("disk full (hint: free space): retrying"), "disk full (hint: free space): retrying", ""},
	} {
		if reason, hint := Split(c.err); reason != c.reason || hint != c.hint {
			t.Errorf("%v: reason %q, hint %q", c.err, reason, hint)
		}
	}
	if !errors.Is(Add(io.EOF, "retry"), io.EOF) {
		t.Error("Add hides the error")
	}
}
