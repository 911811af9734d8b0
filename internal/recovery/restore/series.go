package restore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// chooseEngine selects and checks the installation for a backup of the given MySQL release.
func (r *restorer) chooseEngine(ctx context.Context, release string) (err error) {
	if r.o.FindInstall != nil {
		if r.o.Install, err = r.o.FindInstall(ctx, install.Series(release)); err != nil {
			return err
		}
	}
	return r.checkEngine(release)
}

// checkEngine returns an error if the installed MySQL cannot open a backup that was made by the
// given MySQL release. Unless Options.Upgrade is set, it also rejects a restore that would upgrade
// the new cluster to a later MySQL series.
func (r *restorer) checkEngine(release string) error {
	has, series := r.o.Install.Version, install.Series(release)
	differs := fmt.Errorf("the backup was taken with MySQL %s, but the restore would use %s", release, has)
	same := "use --series " + series + ", or set engine.basedir to an installation of that series"
	switch {
	case series == "" || series == has.Series():
		return nil
	case install.NewerSeries(release, has.Release()):
		return hint.Add(differs, same)
	}
	if err := install.CheckUpgrade(release, has.Release()); err != nil {
		return hint.Add(err, same)
	}
	if r.temporary || r.o.Upgrade {
		return nil
	}
	return hint.Add(differs, same+"; use --series "+has.Series()+" to upgrade, or if the cluster was upgraded after that full backup")
}

// upgradedError means that a later series than that of the restore has written a part of the log.
type upgradedError struct{ series string }

func (e upgradedError) Error() string {
	return "the cluster was upgraded to MySQL " + e.series + " between the full backup and the point in time"
}

// releaseCheck returns a function for archive.Log.OnRelease. At a transaction of a later series, it
// ends the replay if the restore can choose its installation, and otherwise warns.
func (r *restorer) releaseCheck() func(string) error {
	has := r.o.Install.Version.Release()
	canChoose := r.o.FindInstall != nil
	return func(release string) error {
		if !install.NewerSeries(release, has) {
			return nil
		}
		upgraded := upgradedError{install.Series(release)}
		if canChoose {
			return upgraded
		}
		r.o.Logger.Warn("replaying the log of a later MySQL series, which MySQL does not support", telemetry.KeyVersion, has,
			telemetry.KeyReason, upgraded.Error(), telemetry.KeyHint, "use --series "+upgraded.series+", or an earlier point in time")
		return nil
	}
}

// followUpgrade starts the restore again with the series that the cluster was upgraded to.
func (r *restorer) followUpgrade(ctx context.Context, from baseBackup, upgraded upgradedError, finish finisher) (res Result, err error) {
	r.o.Logger.Warn("starting again with a later MySQL series", telemetry.KeyReason, upgraded.Error())
	if r.o.Install, err = r.o.FindInstall(ctx, upgraded.series); err != nil {
		return res, fmt.Errorf("%w: %w", upgraded, err)
	}
	r.o.FindInstall = nil
	r.o.Upgrade = true
	if err := r.fetch(ctx, from); err != nil {
		return res, err
	}
	return r.executeInSeries(ctx, from, finish)
}

// executeInSeries restores the unpacked backup with the chosen installation.
func (r *restorer) executeInSeries(ctx context.Context, from baseBackup, finish finisher) (Result, error) {
	if install.NewerSeries(r.o.Install.Version.Release(), from.manifest.Engine) {
		return r.executeWithLaterSeries(ctx, from, finish)
	}
	return r.execute(ctx, from, finish)
}

// startError means that the server did not start on the full backup.
type startError struct{ error }

func (e startError) Unwrap() error { return e.error }

// executeWithLaterSeries restores a backup of an earlier series. The later series goes first,
// because it may have written the end of the log. If it cannot open the backup, for example because
// of a table that was dropped before an upgrade, the backup's own series replays the log instead.
func (r *restorer) executeWithLaterSeries(ctx context.Context, from baseBackup, finish finisher) (Result, error) {
	later, series := r.o.Install, install.Series(from.manifest.Engine)
	r.o.Logger.Warn("the backup is of an earlier MySQL series, and is upgraded", telemetry.KeyFrom, from.manifest.Engine,
		telemetry.KeyVersion, later.Version.Release(), telemetry.KeyHint, "--series "+series+" restores it unchanged")
	if !r.temporary {
		finish = r.reportingFindings(from, finish)
	}
	res, err := r.execute(ctx, from, finish)
	if !errors.As(err, new(startError)) {
		return res, err
	}
	earlier, missing := install.Find(ctx, install.Options{Series: series})
	if missing != nil {
		return res, hint.Add(fmt.Errorf("%v cannot open the backup of MySQL %s: %w", later.Version, from.manifest.Engine, err), restoreUnchanged(series))
	}
	r.o.Logger.Warn("the later series cannot open the backup; replaying the log with the backup's series", telemetry.KeyError, err)
	r.o.Install, r.o.FindInstall = earlier, nil
	if err := r.fetch(ctx, from); err != nil {
		return res, err
	}
	if !r.temporary {
		finish = r.upgradingTo(later, finish)
	}
	return r.execute(ctx, from, finish)
}

func restoreUnchanged(series string) string {
	return "restore with --series " + series + "; 'phxsql engine upgrade --new-series' then names what prevents an upgrade"
}

// upgradingTo returns a finisher that first restarts the server with a later series.
func (r *restorer) upgradingTo(later install.Install, finish finisher) finisher {
	return func(ctx context.Context, p *replay, res *Result) (err error) {
		earlier := r.o.Install.Version.Series()
		if err := errors.Join(p.server.Shutdown(ctx), p.server.Close(), r.o.Config.RecordSeries(later.Version.Series())); err != nil {
			return err
		}
		r.o.Install = later
		r.server.Install = later
		if p.server, err = mysqld.Open(r.server); err != nil {
			return err
		}
		defer p.server.Close() //nolint:errcheck // the server has been stopped, or its data is discarded
		if err := p.options.start(ctx, p.server, r.server.Options, p.journal.Through()); err != nil {
			return hint.Add(fmt.Errorf("%v cannot open the restored data: %w", later.Version, err), restoreUnchanged(earlier))
		}
		return finish(ctx, p, res)
	}
}

// reportingFindings returns a finisher that first warns of the accounts and objects that no longer
// work in the later series.
func (r *restorer) reportingFindings(from baseBackup, finish finisher) finisher {
	return func(ctx context.Context, p *replay, res *Result) error {
		session, end, err := p.server.Session(ctx)
		if err != nil {
			return err
		}
		inventory, err := defects.ReadInventory(ctx, session)
		end()
		if err != nil {
			r.o.Logger.Warn("the restored objects were not checked for the later series", telemetry.KeyError, err)
			return finish(ctx, p, res)
		}
		target := defects.Target{Release: inventory.Release}
		inventory.Release = from.manifest.Engine
		for _, f := range inventory.FindNew(target) {
			r.o.Logger.Warn("restored objects or accounts do not work in the later series",
				telemetry.KeyName, strings.Join(f.Affected, ", "), telemetry.KeyReason, f.Summary, telemetry.KeyHint, f.Remedy)
		}
		return finish(ctx, p, res)
	}
}
