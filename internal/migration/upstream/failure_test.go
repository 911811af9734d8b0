package upstream

import "testing"

func TestGenericCoordinatorErrorDoesNotHideWorkerError(t *testing.T) {
	const generic, specific = "Coordinator stopped because there were error(s) in the worker(s).", "Can't find record in 't'"
	var f applyFailure
	for i, step := range []struct {
		errno         int
		message, want string
	}{{1032, generic, generic}, {1032, specific, specific}, {1032, generic, specific}, {1062, generic, generic}} {
		if f.setError(step.errno, step.message); f.errno != step.errno || f.message != step.want {
			t.Errorf("step %d: error %d, %q", i+1, f.errno, f.message)
		}
	}
}
