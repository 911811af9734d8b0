package main

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/harness/php"
	"github.com/phxsql/phxsql/internal/harness/quantile"
)

//go:embed logins.php
var loginScript []byte

const loginsHelp = `only compare new connections of PHP with those to the first system; needs Debian 12; a list of clients:
  mysqli   connect, SET NAMES and SELECT 1
  query    connect to a database, and a point select
  pdo      as Laravel does: connect to a database, a prepared SET and a prepared point select`

// loginDefaults are the flag values of -logins, unless the command line has others.
const loginDefaults = "systems=semisync,phxsql tables=1 rows=1000 rounds=600"

// warmUpLogins is the number of rounds that are not measured.
const warmUpLogins = 50

// loginTarget is an address to which PHP connects.
type loginTarget struct {
	label                      string
	host, port, user, password string
}

// loginTimes are the microseconds that a connection has needed for its login, its settings and its query.
type loginTimes [3]float64

func (t loginTimes) total() float64 { return t[0] + t[1] + t[2] }

// runLogins measures what a script without a connection pool waits for. Each target is compared with the first one in
// a separate pass, whose rounds make one connection to each of the two. A third target in the same rounds could keep the
// second one's program in the processor's caches.
func runLogins(ctx context.Context, e *environment) error {
	tree, err := php.Unpack(ctx, filepath.Join(cmp.Or(e.dataCache, e.dir), "php"))
	if err != nil {
		return err
	}
	script := filepath.Join(e.dir, "logins.php")
	if err := os.WriteFile(script, loginScript, 0o600); err != nil {
		return err
	}
	var targets []loginTarget
	for _, name := range e.names {
		sys, err := e.start(ctx, name)
		if err != nil {
			return err
		}
		if strings.HasSuffix(name, viaHAProxy) {
			if sys, err = behindHAProxy(ctx, sys, e.dir); err != nil {
				return err
			}
		}
		defer sys.close()
		targets = append(targets, loginTargetsOf(sys)...)
	}
	if len(targets) < 2 {
		return errors.New("compare logins: -systems needs at least two systems")
	}
	for _, client := range e.loginClients {
		fmt.Printf("\n### %s, medians of %d connections in microseconds\n\n", client, e.rounds)
		fmt.Printf("| target | login | settings | query | total | ratio | quartiles of the ratios within a round |\n|%s\n", strings.Repeat(" --- |", 7))
		for _, other := range targets[1:] {
			pair := []loginTarget{targets[0], other}
			times, err := measureLogins(ctx, tree, []string{script, client, strconv.Itoa(warmUpLogins + e.rounds)}, pair)
			if err != nil {
				return fmt.Errorf("run the client %s: %w", client, err)
			}
			reportLogins(pair, times)
		}
	}
	return nil
}

// loginTargetsOf returns the address of a system's master, and for PhxSQL also the read-write port of a follower.
func loginTargetsOf(sys system) []loginTarget {
	master := loginTarget{label: sys.name()}
	master.host, master.port, master.user, master.password = sys.address()
	cluster, ok := sys.(*phxsql)
	if !ok || len(cluster.others()) == 0 {
		return []loginTarget{master}
	}
	follower := master
	follower.label += ", through a follower"
	follower.host, follower.port, _ = net.SplitHostPort(cluster.others()[0].RW)
	return []loginTarget{master, follower}
}

// measureLogins runs logins.php, and returns the times of each target by round.
func measureLogins(ctx context.Context, tree php.Tree, arguments []string, targets []loginTarget) ([][]loginTimes, error) {
	arguments = slices.Concat([]string{"-d", "extension=pdo", "-d", "extension=pdo_mysql"}, arguments)
	for _, t := range targets {
		arguments = append(arguments, strings.Join([]string{t.host, t.port, t.user, t.password}, ","))
	}
	out, err := tree.Command(ctx, arguments...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, tail(out))
	}
	times := make([][]loginTimes, len(targets))
	for line := range strings.Lines(string(out)) {
		var target int
		var login, settings, query time.Duration
		if _, err := fmt.Sscan(line, &target, &login, &settings, &query); err != nil {
			return nil, fmt.Errorf("read %q: %w", line, err)
		}
		times[target] = append(times[target], loginTimes{microseconds(login), microseconds(settings), microseconds(query)})
	}
	for i := range times {
		times[i] = times[i][warmUpLogins:]
	}
	return times, nil
}

func reportLogins(targets []loginTarget, times [][]loginTimes) {
	for i, t := range targets {
		fmt.Printf("| %s |", t.label)
		for step := range len(loginTimes{}) {
			fmt.Printf(" %.0f |", quantile.MedianBy(times[i], func(t loginTimes) float64 { return t[step] }))
		}
		var ratios []float64
		for round, own := range times[i] {
			ratios = append(ratios, own.total()/times[0][round].total())
		}
		slices.Sort(ratios)
		total := quantile.MedianBy(times[i], loginTimes.total)
		fmt.Printf(" %.0f | %.2f | %.2f to %.2f |\n", total, total/quantile.MedianBy(times[0], loginTimes.total),
			quantile.Of(ratios, 0.25), quantile.Of(ratios, 0.75))
	}
}
