package proxy

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// slowMembers never report that they have made their claims.
type slowMembers struct {
	Recovery
	planned bool
}

func (m slowMembers) IsPlanned(uint64) bool { return m.planned }

func (slowMembers) AwaitMembers(ctx context.Context, _ uint64, _ bool) { <-ctx.Done() }

func (slowMembers) LockWaiters(context.Context) ([]uint64, error) { return nil, nil }

func TestLengthOfPhase(t *testing.T) {
	const step = 400 * time.Millisecond
	for name, c := range map[string]struct {
		planned bool
		steps   int // of a claim that never ends
		want    time.Duration
	}{
		"crash, slow logins":      {false, 0, 3 * time.Second},
		"crash, blocked claim":    {false, 1, step + time.Second},
		"crash, progress":         {false, 100, 3 * time.Second},
		"planned, no login":       {true, 0, 10 * time.Second},
		"planned, progress":       {true, 100, 100*step + 10*time.Second},
		"planned, endless claims": {true, 2000, 10 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &Proxy{opt: Options{Recovery: slowMembers{planned: c.planned}, RecoveryTime: time.Second}, rw: new(port), log: slog.New(slog.DiscardHandler)}
			began, s := time.Now(), new(session)
			p.BeginEpoch(1)
			phase := p.phase.Load()
			for i := range c.steps {
				time.AfterFunc(time.Duration(i+1)*step, func() { phase.note(s, false) })
			}
			p.AwaitRecovery(nil)
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: the phase has taken %v, want %v", name, got, c.want)
			}
		})
	}
}

// If a session has missed an epoch, rivals may have had its locks meanwhile.
func TestClaimIsAcceptedOnlyInPhaseOfItsEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const epoch = 20
		p := &Proxy{opt: Options{Recovery: slowMembers{}, RecoveryTime: time.Second}, rw: new(port), log: slog.New(slog.DiscardHandler)}
		s := &session{port: &port{proxy: p}}
		p.BeginEpoch(epoch)
		for _, step := range []struct {
			name           string
			epoch          uint64
			finished, want bool
		}{
			{name: "earlier epoch", epoch: epoch - 1},
			{name: "later epoch", epoch: epoch + 1},
			{name: "end without a beginning", epoch: epoch, finished: true},
			{name: "beginning", epoch: epoch, want: true},
			{name: "end", epoch: epoch, finished: true, want: true},
		} {
			if got := s.stepClaim(step.epoch, step.finished) != nil; got != step.want {
				t.Errorf("%s: accepted = %t", step.name, got)
			}
		}
		p.AwaitRecovery(nil)
		if s.stepClaim(epoch, false) != nil {
			t.Error("a claim was accepted after the phase")
		}
	})
}
