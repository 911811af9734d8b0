package rolling

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// seriesChange is one member's upgrade to a later MySQL series.
type seriesChange struct {
	from, to         string // releases
	acceptUnresolved bool
}

// errBroken marks a member that has failed on the later series, as opposed to one that is slow.
var errBroken = errors.New("it fails with the later series")

// changeSeries restarts a member with the later series, and puts it back if it fails there.
func (r *restarter) changeSeries(ctx context.Context, m api.MemberStatus, change *seriesChange) error {
	before, err := api.TryEngine.Call(ctx, r.client, api.TrialRequest{Member: m.ID})
	if err != nil {
		return err
	}
	if _, err := api.AllowSeries.Call(ctx, r.client, api.SeriesRequest{Member: m.ID, Series: install.Series(change.to)}); err != nil {
		return err
	}
	if err := r.requestRestart(ctx, m); err != nil {
		if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Status == http.StatusConflict {
			_ = r.withdraw(ctx, m, change) // if the earlier series is gone, the member needs the permission to start at all
		}
		return err
	}
	err = r.verify(ctx, m, before, change)
	if errors.Is(err, errBroken) {
		return r.putBack(ctx, m, change, err)
	}
	return err
}

// verify waits until the restarted member serves, and checks that its objects still resolve.
func (r *restarter) verify(ctx context.Context, m api.MemberStatus, before api.TrialResult, change *seriesChange) error {
	if err := r.awaitReady(ctx, m, upgradeFailure); err != nil {
		return err
	}
	after, err := api.TryEngine.Call(ctx, r.client, api.TrialRequest{Member: m.ID})
	if err != nil {
		return err
	}
	if err := r.compare(before, after, change); err != nil {
		return fmt.Errorf("%w: %w", errBroken, err)
	}
	return nil
}

// upgradeFailure returns errBroken if a member's status shows that waiting is pointless.
func upgradeFailure(m api.MemberStatus) error {
	if p, found := firstProblem(m, problem.EngineCrashed, problem.ReplicationStopped, problem.KeyringMissing); found {
		return fmt.Errorf("%w: %s", errBroken, p.Reason)
	}
	return nil
}

func (r *restarter) withdraw(ctx context.Context, m api.MemberStatus, change *seriesChange) error {
	_, err := api.PutBackEngine.Call(ctx, r.client, api.SeriesRequest{Member: m.ID, Series: install.Series(change.from)})
	return err
}

// putBack returns a failed member to its earlier series. It returns the failure, with what has
// become of the member.
func (r *restarter) putBack(ctx context.Context, m api.MemberStatus, change *seriesChange, failure error) error {
	fmt.Fprintf(r.Out, "%s has failed with MySQL %s; putting it back on %s\n", m.DisplayName(), change.to, change.from)
	if err := r.restartEarlier(ctx, m, change); err != nil {
		return hint.Add(fmt.Errorf("%w; it was not put back: %v", failure, err), //nolint:errorlint // the hint of err must not replace this one
			"see 'phxsql status', and 'Downgrading' in docs/operate/upgrading.md")
	}
	return hint.Add(failure, m.DisplayName()+" serves with MySQL "+change.from+" again; see its error log, correct the cause and repeat the command")
}

func (r *restarter) restartEarlier(ctx context.Context, m api.MemberStatus, change *seriesChange) error {
	st, err := r.client.Status(ctx)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(st.Members, func(now api.MemberStatus) bool { return now.ID == m.ID }); i >= 0 {
		m = st.Members[i] // its current boot ID
	}
	if err := r.withdraw(ctx, m, change); err != nil {
		return err
	}
	if err := r.requestRestart(ctx, m); err != nil {
		return err
	}
	return r.awaitReady(ctx, m, nil)
}
