package api

import (
	"context"
	"testing"
)

// The long form of a key is restricted like the short one.
func TestAccountSettingsInEverySpelling(t *testing.T) {
	s := NewServer(ServerOptions{Node: &fullNode{}})
	operator := context.WithValue(t.Context(), callerKey{}, Caller{Role: AccessOperate})
	for _, key := range []string{"engine.options.init_connect", "engine.options.mandatory_roles", "mysqld.Loose-Init-Connect"} {
		if _, err := s.changeSettings(operator, SettingsRequest{Set: map[string]string{key: "x"}}); err == nil || toError(err).Name != "not_allowed" {
			t.Errorf("an operator sets %s: %v", key, err)
		}
	}
}
