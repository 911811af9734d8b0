package proxy

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// slowMembers never report that they have made their claims.
type slowMembers struct{ Recovery }

func (slowMembers) AwaitMembers(ctx context.Context, _ uint64) { <-ctx.Done() }

func (slowMembers) LockWaiters(context.Context) ([]uint64, error) { return nil, nil }

func TestPhaseWaitsLongerForLoginsThanForBlockedClaims(t *testing.T) {
	const claimAt = 400 * time.Millisecond
	for blocked, want := range map[bool]time.Duration{true: time.Second + claimAt, false: time.Second + maxRecoveryExtension} {
		synctest.Test(t, func(t *testing.T) {
			p := &Proxy{opt: Options{Recovery: slowMembers{}, RecoveryTime: time.Second}, rw: new(port), log: slog.New(slog.DiscardHandler)}
			began := time.Now()
			p.BeginEpoch(1)
			if blocked {
				time.AfterFunc(claimAt, func() { p.phase.Load().note(new(session), false) })
			}
			p.AwaitRecovery(nil)
			if got := time.Since(began); got != want {
				t.Errorf("blocked %t: the phase has taken %v, want %v", blocked, got, want)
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
			if got := s.stepClaim(step.epoch, step.finished); got != step.want {
				t.Errorf("%s: accepted = %t", step.name, got)
			}
		}
		p.AwaitRecovery(nil)
		if s.stepClaim(epoch, false) {
			t.Error("a claim was accepted after the phase")
		}
	})
}
