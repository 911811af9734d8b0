package deploy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// New hosts get MySQL from the first of these sources: --tarball, the download of a member, or a
// download on this machine.

// engineDonor returns a member whose MySQL can be copied, or nil.
func (p *plan) engineDonor() *machine {
	for _, m := range p.members {
		if m.Engine != "" && m.Series == p.series {
			return m
		}
	}
	return nil
}

func (r *run) engineText() string {
	switch donor := r.plan.engineDonor(); {
	case r.Tarball != "":
		return "read MySQL from " + r.Tarball
	case donor != nil:
		return "copy MySQL " + r.plan.series + " from " + donor.name
	}
	return strings.TrimSpace("download MySQL "+r.plan.series) + " on this machine, unless it has a download"
}

// checkEngineSource refuses to download MySQL for hosts that could not run it.
func (r *run) checkEngineSource() []string {
	own := map[string]string{"amd64": "Linux x86_64", "arm64": "Linux aarch64"}[runtime.GOARCH]
	if own == r.machineType || r.Tarball != "" || r.plan.engineDonor() != nil || !slices.ContainsFunc(r.plan.nodes(), (*node).needsEngine) {
		return nil
	}
	return []string{"this machine cannot download MySQL for " + r.machineType + " (use --tarball or --engine)"}
}

// getEngine opens or creates the tarball for the new hosts.
func (r *run) getEngine(ctx context.Context) (err error) {
	if r.Tarball != "" {
		r.engine, err = os.Open(r.Tarball)
	} else if r.engine, err = os.CreateTemp("", "phxsql"); err == nil {
		err = os.Remove(r.engine.Name())
	}
	if err != nil {
		return fmt.Errorf("open the tarball of MySQL: %w", err)
	}
	r.cleanups = append(r.cleanups, func() { _ = r.engine.Close() })
	switch donor := r.plan.engineDonor(); {
	case r.Tarball != "":
		return nil
	case donor != nil:
		_, err = host.PackEngine.Call(ctx, donor.conn, donor.Engine, link.Streams{Out: r.engine})
		return err
	}
	in, err := install.EnsureDownload(ctx, install.Options{Series: r.plan.series, Progress: func(line string) { r.printf("  %s", line) }})
	if err != nil {
		return hint.Add(err, cmp.Or(hint.Of(err), "or give a vendor's binary tarball with --tarball"))
	}
	r.printf("  %v", in)
	return install.Pack(r.engine, install.TreeOf(in.Basedir))
}

// openEngine returns a reader of the tarball for one node.
func (r *run) openEngine(n *node) (io.Reader, error) {
	info, err := r.engine.Stat()
	if err != nil {
		return nil, err
	}
	r.printf("  %s: sending MySQL, %s", n.name, display.Size(info.Size()))
	return io.NewSectionReader(r.engine, 0, info.Size()), nil
}
