// Command compat runs third-party programs against two targets: a cluster, through the port of a
// follower, and a single server of the same MySQL release with default settings. It prints the
// results that differ, and exits with status 1 if there are any.
//
//	go run ./test/compat [-only WORD]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"
)

// suite runs a program against a target, and returns a result for each of its checks.
type suite struct {
	name string
	run  func(ctx context.Context, dir string, t target) (map[string]string, error)
}

var suites = []suite{
	{"go-sql-driver/mysql, its own tests", goDriver},
	{"mysql2, as applications use it", mysql2},
	{"WordPress, installed and used", wordPress},
	{"readers of the binary log, their statements", readerQueries},
	{"readers of the binary log, @vlasky/zongji", zongji},
	{"readers of the binary log, go-mysql's canal", canal},
}

// expected lists the acceptable differences between the cluster and the single server, with their
// reasons. A key such as "a" covers the check "a" and all checks whose names begin with "a/".
var expected = map[string]string{
	"TestLoadData": "LOAD DATA LOCAL is allowed in a cluster, since its servers read no files",
	"TestTLS":      "it asks the server for the cipher, but TLS ends at the node",
}

// runTimeout bounds a whole run.
const runTimeout = 20 * time.Minute

var errDiffer = errors.New("a cluster does not behave like a single server")

func main() {
	only := flag.String("only", "", "run only the suites whose name has this word")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	if err := run(ctx, *only); err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, only string) error {
	dir, err := os.MkdirTemp("", "compat")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	servers, end, err := startServers(ctx, dir)
	defer end()
	if err != nil {
		return err
	}
	differ := false
	for _, s := range suites {
		if !strings.Contains(s.name, only) {
			continue
		}
		var results []map[string]string
		for _, t := range servers {
			began := time.Now()
			r, err := s.run(ctx, dir, t)
			if err != nil {
				return fmt.Errorf("%s on the %s: %w", s.name, t.name, err)
			}
			fmt.Printf("%s: %d results of the %s in %v\n", s.name, len(r), t.name, time.Since(began).Round(time.Second))
			results = append(results, r)
		}
		differ = compare(results[0], results[1]) || differ
	}
	if differ {
		return errDiffer
	}
	return nil
}

// compare prints the differences, and reports whether any of them is unexpected.
func compare(cluster, single map[string]string) bool {
	parts := maps.Clone(cluster)
	maps.Copy(parts, single)
	same, unexpected := 0, false
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		_, here := cluster[part]
		if _, there := single[part]; here && there && cluster[part] == single[part] {
			same++
			continue
		}
		test, _, _ := strings.Cut(part, "/")
		reason := expected[test]
		unexpected = unexpected || reason == ""
		fmt.Printf("  %s differs (%s)\n    cluster: %s\n    single:  %s\n", part, reason, cluster[part], single[part])
	}
	fmt.Printf("  %d of %d are the same\n", same, len(parts))
	if failed := tally(single, "fail"); failed > 0 {
		fmt.Printf("  %d fail on the single server, too\n", failed)
	}
	return unexpected
}

// tally counts the checks with the given result.
func tally(results map[string]string, of string) int {
	n := 0
	for _, r := range results {
		if r == of {
			n++
		}
	}
	return n
}
