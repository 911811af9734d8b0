package consistency

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
)

func TestIntervalGrowsWithDurationOfCheck(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		name        string
		took, ended time.Duration // the previous check's duration, and its end relative to the promotion
		adjust      func(*config.Audit)
		want        time.Duration // when the next check starts, relative to the promotion
	}{
		{name: "a short check", took: 5 * time.Minute, want: time.Hour},
		{name: "a long check", took: 2 * time.Hour, want: 18 * time.Hour},
		{name: "a very long check", took: 3 * day, want: 7 * day},
		{name: "an earlier master's check", took: 2 * time.Hour, ended: -10 * time.Hour, want: 8 * time.Hour},
		{name: "an overdue check", took: 2 * time.Hour, ended: -2 * day, want: time.Hour},
		{name: "a clock that was ahead", took: 2 * time.Hour, ended: 30 * day, want: 18 * time.Hour},
		{name: "a fixed interval", took: day, adjust: func(a *config.Audit) { a.MaxInterval = 0 }, want: time.Hour},
		{name: "frequent checks", took: 30 * time.Second, adjust: func(a *config.Audit) { a.Interval = config.Duration(time.Minute) }, want: time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			settings := config.Default().Audit
			if c.adjust != nil {
				c.adjust(&settings)
			}
			a := loopbackChecker(t)
			a.o.State, a.o.Settings = func() State { return State{Master: true} }, func() config.Audit { return settings }
			promoted := time.Now()
			exchange(t.Context(), a, callStore, checkpoint{At: promoted.Add(c.ended), Result: api.AuditResult{Took: api.Seconds(c.took)}})
			var s schedule
			s.restart(promoted)
			for after := time.Duration(0); after <= c.want; after += time.Minute {
				if _, due := a.due(t.Context(), &s, promoted.Add(after)); due != (after == c.want) {
					t.Fatalf("%s: due is %v after %v, want a check after %v", c.name, due, after, c.want)
				}
			}
		})
	}
}
