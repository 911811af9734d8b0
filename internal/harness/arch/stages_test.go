package arch

import (
	"path/filepath"
	"strings"
	"testing"
)

// The stories of package proxy/state replay recorded responses, so they cannot use the proxy's dispatcher.
// Their substitute must keep its order.
func TestStoriesFollowTheOrderOfStages(t *testing.T) {
	_, stages, _ := strings.Cut(read(t, filepath.Join(root, "internal/proxy/pipeline.go")), "var trackedStages")
	stages, _, _ = strings.Cut(stages, "\n}\n")
	_, calls, _ := strings.Cut(read(t, filepath.Join(root, "internal/proxy/state/session_test.go")), "func (s *session) dispatch(")
	for _, step := range []struct{ stage, call string }{
		{".describe", "s.describe("},
		{".runOnFollower", "s.offload("},
		{".checkSession", "c.CheckSession("},
		{".refuseLostValues", "c.CheckValues("},
		{".restoreMigratedValues", "c.RestoreValues("},
		{".refuseWrites", "c.RefuseWrites("},
		{".translate", "c.Send("},
	} {
		var inProxy, inStories bool
		_, stages, inProxy = strings.Cut(stages, step.stage)
		_, calls, inStories = strings.Cut(calls, step.call)
		if !inProxy || !inStories {
			t.Fatalf("the stage %s or the call %s) has moved: change the proxy and the stories together", step.stage, step.call)
		}
	}
}
