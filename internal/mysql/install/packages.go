package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/install/debian"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

const (
	// EnvMirror is the environment variable with the URL of a Debian mirror, which is tried first.
	EnvMirror = "PHXSQL_DEBIAN_MIRROR"
	// EnvSnapshot is the environment variable that replaces the URL of Debian's snapshot archive, or is "off".
	EnvSnapshot = "PHXSQL_DEBIAN_SNAPSHOT"
)

// ErrNoApt means that a download needs the apt of a Debian system.
var ErrNoApt = debian.ErrNoApt

// packageIndex is a source that also knows which packages are current.
type packageIndex interface {
	Resolve(ctx context.Context, names []string, withDependencies bool) (debian.List, error)
	Download(ctx context.Context, s debian.Store, packages []debian.Package) error
}

// packageSources decides which of Debian's packages make a MySQL build, and where they come from.
type packageSources struct {
	o        Options
	store    debian.Store
	pinned   debian.List    // empty if the pinned build is of another series
	mirror   *debian.Mirror // may be nil
	apt      packageIndex
	snapshot *debian.Mirror // may be nil
}

// apt returns the system's apt, with its files in dir.
func (o Options) apt(dir string) *debian.Apt {
	s := thisSystem()
	return &debian.Apt{Dir: dir, Arch: o.arch(), OnDebian: s["ID"] == "debian", Codename: s["VERSION_CODENAME"], Printf: o.progress}
}

func (o Options) packageSources(w workspace) (packageSources, error) {
	s := packageSources{o: o, store: w.store, apt: o.apt(w.dir)}
	pinned, err := debian.Pinned(o.arch())
	if err != nil {
		return s, hint.Add(err, o.alternative())
	}
	if o.checkOffer(pinned) != nil {
		return s, nil //nolint:nilerr // apt may have that series
	}
	s.pinned = pinned
	if address := os.Getenv(EnvMirror); address != "" {
		if s.mirror, err = debian.NewMirror(address); err != nil {
			return s, fmt.Errorf("read %s: %w", EnvMirror, err)
		}
	}
	if address := cmp.Or(os.Getenv(EnvSnapshot), debian.SnapshotArchive); !strings.EqualFold(address, "off") {
		archive, err := debian.NewMirror(address)
		if err != nil {
			return s, fmt.Errorf("read %s: %w", EnvSnapshot, err)
		}
		s.snapshot = archive.Snapshot(pinned)
	}
	return s, nil
}

// errNoSource is the result of a source that is not configured.
var errNoSource = errors.New("no source")

// fetch puts a complete build into the store, and returns its list. Each source adds to what the earlier
// ones have delivered.
func (s packageSources) fetch(ctx context.Context) (debian.List, error) {
	failures := []error{fmt.Errorf("no source has all packages of MySQL %s", s.o.Series)}
	for _, source := range []func() (debian.List, error){
		func() (debian.List, error) { return s.fromMirror(ctx, s.mirror) },
		func() (debian.List, error) { return s.fromApt(ctx) },
		func() (debian.List, error) { return s.fromMirror(ctx, s.snapshot) },
	} {
		list, err := source()
		_, isLocal := errors.AsType[debian.StoreError](err)
		switch {
		case err == nil, isLocal, ctx.Err() != nil:
			return list, err
		case !errors.Is(err, errNoSource) && !errors.Is(err, ErrNoApt):
			s.o.progress("  failed: %v", err)
			failures = append(failures, err)
		}
	}
	remedy := s.o.alternative()
	if len(s.pinned.Packages) > 0 && len(failures) == 1 {
		remedy = fmt.Sprintf("no source is enabled: set %s or unset %s; without a network, %s", EnvMirror, EnvSnapshot, remedy)
	} else if len(s.pinned.Packages) > 0 {
		remedy = fmt.Sprintf("repeat the command to resume, if necessary with HTTPS_PROXY or %s set to a URL; without a network, %s", EnvMirror, remedy)
	}
	return debian.List{}, hint.Add(errors.Join(failures...), remedy)
}

func (s packageSources) fromMirror(ctx context.Context, m *debian.Mirror) (debian.List, error) {
	if m == nil {
		return debian.List{}, errNoSource
	}
	return s.pinned, m.Download(ctx, s.store, s.pinned.Packages)
}

// fromApt completes the pinned build if apt can, and otherwise gets apt's build of the series.
func (s packageSources) fromApt(ctx context.Context) (debian.List, error) {
	offer, err := s.apt.Resolve(ctx, debian.MySQL, true)
	if err != nil {
		return offer, err
	}
	if err := s.apt.Download(ctx, s.store, offer.Shared(s.pinned)); err != nil {
		return offer, err
	}
	if len(s.pinned.Packages) > 0 && len(s.store.Missing(s.pinned.Packages)) == 0 {
		return s.pinned, nil
	}
	if err := s.o.checkOffer(offer); err != nil {
		return offer, err
	}
	s.o.progress("note: apt does not offer the build that this release of PhxSQL was tested with; using its MySQL %s and libraries", serverVersion(offer))
	return s.fetchOffer(ctx, offer)
}

// fetchOffer downloads apt's build. Its date becomes the present, as in the manifests of earlier releases.
func (s packageSources) fetchOffer(ctx context.Context, offer debian.List) (debian.List, error) {
	offer.Date = time.Now().UTC().Truncate(time.Second)
	return offer, s.apt.Download(ctx, s.store, offer.Packages)
}

// errUpToDate means that no source has a newer build.
var errUpToDate = errors.New("the build is up to date")

// fetchUpdate is like fetch for a build that is newer than the installed one: apt's, or else the pinned one.
func (s packageSources) fetchUpdate(ctx context.Context, installed manifest) (debian.List, error) {
	offer, err := s.apt.Resolve(ctx, debian.MySQL, true)
	err = cmp.Or(err, s.o.checkOffer(offer))
	if err == nil && !offer.Date.Before(s.pinned.Date) {
		if !engineTree.manifest(offer).updates(installed) {
			return offer, errUpToDate
		}
		return s.fetchOffer(ctx, offer)
	}
	pinned := engineTree.manifest(s.pinned)
	isLater := pinned.release() != installed.release() || pinned.Fetched.After(installed.Fetched)
	switch {
	case isLater && pinned.updates(installed):
		s.apt = &debian.Apt{} // its build must not take the place of the pinned one
		return s.fetch(ctx)
	case errors.Is(err, ErrNoApt):
		s.o.progress("note: without Debian's apt, fixes come with a later release of PhxSQL, or from 'phxsql engine pack' on a Debian machine")
	case err != nil:
		return offer, hint.Add(fmt.Errorf("look for a newer engine: %w", err), s.o.alternative())
	}
	return offer, errUpToDate
}

func serverVersion(l debian.List) string { return l.Version(debian.MySQL[0]) }

// checkOffer refuses Debian's packages if they are not of the wanted series. Debian has only one.
func (o Options) checkOffer(l debian.List) error {
	if Series(serverVersion(l)) == o.Series {
		return nil
	}
	return fmt.Errorf("the mirror has MySQL %s, and no release of series %s", serverVersion(l), o.Series)
}

// CurrentPackages returns the build of DefaultSeries that the system's apt offers for an architecture.
func CurrentPackages(ctx context.Context, arch string) (debian.List, error) {
	dir, err := os.MkdirTemp("", "phxsql")
	if err != nil {
		return debian.List{}, err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // a temporary directory
	o := Options{Series: DefaultSeries, Arch: arch}
	list, err := o.apt(dir).Resolve(ctx, debian.MySQL, true)
	return list, cmp.Or(err, o.checkOffer(list))
}
