package determinism

import (
	"testing"

	"github.com/phxsql/phxsql/internal/proxy"
)

// If a session may have set a variable such as div_precision_increment to a non-global value, the
// proxy checks all later statements of that session.
func TestSessionIsMonitoredAfterOverridingUnreplicatedVariable(t *testing.T) {
	for text, want := range map[string]bool{
		"SET sql_mode = '', div_precision_increment = DEFAULT, lc_time_names = DEFAULT":    false,
		"SET div_precision_increment = DEFAULT, lc_time_names = 'de_DE'":                   true,
		"SET div_precision_increment = 8; DO 1 / 3; SET div_precision_increment = DEFAULT": true,
		"SET default_week_format = 3":          true,
		"SET div_precision_increment = @saved": true,
	} {
		var session proxy.GuardedSession
		if _, err := New(Options{}).Admit(t.Context(), &proxy.GuardedCommand{Script: scriptOf(text), Session: &session}); err != nil ||
			session.Watched != want {
			t.Errorf("%s: watched %v, %v", text, session.Watched, err)
		}
	}
}
