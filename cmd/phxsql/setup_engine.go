package main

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
)

// findSpecifiedEngine fails before anything is written if MySQL cannot be found or downloaded. A
// joining node that specifies no installation defers this until it knows the cluster's series.
func (s *setup) findSpecifiedEngine(ctx context.Context) error {
	if s.members == nil && (s.join.role == "witness" || s.engine+s.series+s.tarball == "") {
		return nil
	}
	return s.findEngine(ctx, s.series)
}

// chooseSeries records the series of a new node, which must be the cluster's if it joins one.
func (s *setup) chooseSeries(ctx context.Context) error {
	c, err := config.Load(s.join.config)
	switch {
	case err != nil:
		return err
	case s.isMember && s.series != "" && s.series != c.Series():
		return &usageError{"this node already runs MySQL " + c.Series(), "'phxsql engine upgrade --new-series' upgrades a cluster"}
	case s.isMember || s.members == nil && s.join.role == "witness":
		return nil
	}
	var cluster []string
	if s.members == nil {
		cluster = s.join.clusterSeries(ctx, &c)
	}
	if s.foundSeries == "" {
		if err := s.findEngine(ctx, cmp.Or(cluster...)); err != nil {
			return err
		}
	}
	if len(cluster) > 0 && !slices.Contains(cluster, s.foundSeries) {
		return api.WrongSeries(s.foundSeries, cluster[0])
	}
	return errors.Join(c.ChooseSeries(s.foundSeries), s.chownNodeFiles(&c))
}

// seriesPattern finds the series in the output of 'engine fetch'.
var seriesPattern = regexp.MustCompile(`\d+\.\d+`)

// findEngine finds or downloads MySQL as the service user, because an installation that root finds
// may be in a directory that this user cannot access.
func (s *setup) findEngine(ctx context.Context, series string) error {
	cmd := s.asUser(ctx, "engine", "fetch", "--basedir", s.engine, "--series", series)
	if s.tarball != "" {
		f, err := os.Open(s.tarball)
		if err != nil {
			return fmt.Errorf("open tarball: %w", err)
		}
		defer f.Close()
		cmd.Args, cmd.Stdin = append(cmd.Args, "--tarball", "-"), f
	}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, s.io.err
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit): // it has printed the reason
		return &hintError{fmt.Errorf("no suitable MySQL installation is available to user %s", s.user),
			"see above, or specify an installation that this user can run: --engine DIR"}
	case errors.Is(err, fs.ErrPermission):
		return &hintError{fmt.Errorf("user %s cannot run %s", s.user, s.program), "install the package, or copy the program to /usr/local/bin"}
	case err != nil:
		return fmt.Errorf("find MySQL: %w", err)
	}
	s.foundSeries = seriesPattern.FindString(out.String())
	s.printf("engine         %s", strings.TrimSpace(out.String()))
	return nil
}
