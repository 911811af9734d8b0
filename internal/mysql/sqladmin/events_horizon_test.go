package sqladmin

import (
	"testing"
	"time"
)

func TestTakeoverRepeatsNoRun(t *testing.T) {
	const replica = "REPLICA_SIDE_DISABLED"
	const now, through = 100, 90
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	h := Horizon{Through: at(through).Add(time.Millisecond), Pending: [][2]string{{"d", "pending"}}}
	once := func(last, altered int64) Timing { return Timing{Once: true, Last: at(last), Altered: at(altered)} }
	for _, c := range []struct {
		name, status string
		timing       Timing
		disabled     bool
		want         eventAction
	}{
		{"due before the horizon", replica, once(through-1, 1), false, disableEvent},
		{"due in the second of the horizon", replica, once(through, 1), false, disableEvent},
		{"due during the outage", replica, once(through+1, 1), false, enableEvent},
		{"due later", replica, once(now+1, 1), false, enableEvent},
		{"pending", replica, once(through, 1), false, enableEvent},
		{"given a comment since its run", replica, once(through, now), false, disableEvent},
		{"disabled in the log", replica, once(now+1, 1), true, disableEvent},
		{"run forgotten in a power loss", StatusEnabled, once(through, 1), false, disableEvent},
		{"enabled since the takeover", StatusEnabled, once(through, now), false, keepEvent},
		{"disabled by the server", StatusDisabled, once(now+1, 1), false, disableEvent},
		{"disabled and logged", StatusDisabled, once(through, 1), true, keepEvent},
		{"endless", replica, Timing{}, false, enableEvent},
		{"recurring with a due time left", replica, Timing{Last: at(now + 2)}, false, enableEvent},
		{"recurring and about to end", StatusEnabled, Timing{Last: at(now + 1), Preserved: true}, false, disableEvent},
		{"recurring and ended in the outage", replica, Timing{Last: at(through + 1), Preserved: true}, false, disableEvent},
		{"recurring, ended and not preserved", replica, Timing{Last: at(through)}, false, dropEvent},
		{"recurring, ended and disabled", replica, Timing{Last: at(through)}, true, disableEvent},
	} {
		c.timing.Now = at(now)
		if got := h.action(Event{Schema: "d", Name: c.name, Status: c.status, Timing: c.timing}, c.disabled); got != c.want {
			t.Errorf("%s: action %d, want %d", c.name, got, c.want)
		}
	}
}
