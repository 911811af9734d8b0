package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// findSpecifiedEngine finds or downloads MySQL before setup writes the configuration, so that a
// failure leaves no configuration behind. A joining node does not know the cluster's MySQL series
// yet, so it performs this step only if --engine, --series or --tarball is given. A joining witness
// always skips the step.
func (s *setup) findSpecifiedEngine(ctx context.Context) error {
	if s.members == nil && (s.Join.Role == "witness" || s.Engine+s.Series+s.Tarball == "") {
		return nil
	}
	return s.findEngine(ctx, s.Series)
}

// chooseSeries records the MySQL series of a new node. A node that joins a cluster must use the
// cluster's series.
func (s *setup) chooseSeries(ctx context.Context) error {
	c, err := config.Load(s.Join.Config)
	switch {
	case err != nil:
		return err
	case s.isMember && s.Series != "" && s.Series != c.Series():
		return hint.Usage("this node already runs MySQL "+c.Series(), "'phxsql engine upgrade --new-series' upgrades a cluster")
	case s.isMember || (s.members == nil && s.Join.Role == "witness"):
		return nil
	}
	var cluster []string
	if s.members == nil {
		cluster = s.Join.clusterSeries(ctx, &c)
	}
	if s.foundSeries == "" {
		if err := s.findEngine(ctx, cmp.Or(cluster...)); err != nil {
			return err
		}
	}
	if len(cluster) > 0 && !slices.Contains(cluster, s.foundSeries) {
		return api.WrongSeries(s.foundSeries, cluster[0])
	}
	return errors.Join(c.ChooseSeries(s.foundSeries), s.ChownNodeFiles(&c))
}

// seriesPattern finds the series in the output of 'engine fetch'.
var seriesPattern = regexp.MustCompile(`\d+\.\d+`)

// findEngine finds or downloads MySQL. It does so as the service user and not as root, because root
// could find an installation that the service user cannot access.
func (s *setup) findEngine(ctx context.Context, series string) error {
	cmd := s.asUser(ctx, "engine", "fetch", "--engine", s.Engine, "--series", series)
	if s.Tarball != "" {
		f, err := os.Open(s.Tarball)
		if err != nil {
			return fmt.Errorf("open tarball: %w", err)
		}
		defer f.Close()
		cmd.Args, cmd.Stdin = append(cmd.Args, "--tarball", "-", "--sha256", s.SHA256), f
	}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, s.Err
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit): // the command has already printed the reason
		return hint.Add(fmt.Errorf("no suitable MySQL installation is available to user %s", s.User),
			"see above; or repeat the command with --tarball FILE, from a vendor or from 'phxsql engine pack' on a member, or with --engine DIR")
	case errors.Is(err, fs.ErrPermission):
		return hint.Add(fmt.Errorf("user %s cannot run %s", s.User, s.Program), "install the package, or copy the program to /usr/local/bin")
	case err != nil:
		return fmt.Errorf("find MySQL: %w", err)
	}
	s.foundSeries = seriesPattern.FindString(out.String())
	s.printf("engine         %s", strings.TrimSpace(out.String()))
	return nil
}
