// Command phxmutants injects bugs into the code, one at a time. For each bug, it prints which check
// detected the bug and how long the detection took. It fails if any bug goes undetected.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/harness/sim/mutants"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func main() {
	limit := flag.Duration("for", 3*time.Minute, "how long to search for one mutant")
	seed := flag.Uint64("seed", 1, "the first seed")
	only := flag.String("run", "", "run the mutants whose names match this pattern only")
	flag.Parse()
	missed, err := run(*limit, *seed, *only)
	if err != nil {
		fmt.Fprintln(os.Stderr, "phxmutants:", err)
		os.Exit(2)
	}
	if missed > 0 {
		fmt.Fprintf(os.Stderr, "phxmutants: %d mutants were not found\n", missed)
		os.Exit(1)
	}
}

func run(limit time.Duration, seed uint64, only string) (missed int, err error) {
	pattern, err := regexp.Compile(only)
	if err != nil {
		return 0, fmt.Errorf("read pattern: %w", err)
	}
	selected := slices.DeleteFunc(slices.Clone(mutants.All), func(m mutants.Mutant) bool { return !pattern.MatchString(m.Name) })
	if len(selected) == 0 {
		return 0, fmt.Errorf("select mutants: no name matches %q", only)
	}
	root, err := testenv.ModuleRoot()
	if err != nil {
		return 0, err
	}
	dir, err := os.MkdirTemp("", "phxmutants")
	if err != nil {
		return 0, fmt.Errorf("make directory: %w", err)
	}
	defer os.RemoveAll(dir)
	fmt.Println("| mutant | the fault | found by | breaks | seed, runs | after |\n| --- | --- | --- | --- | --- | --- |")
	for _, m := range selected {
		r, err := m.Find(context.Background(), root, dir, seed, limit)
		if err != nil {
			missed++
			fmt.Printf("| %s | %s | ERROR | | | |\n", m.Name, m.Why)
			fmt.Fprintf(os.Stderr, "phxmutants: search for %s: %v\n", m.Name, err)
			continue
		}
		if !r.Found {
			missed++
			fmt.Printf("| %s | %s | NOT FOUND by %s | | | |\n", m.Name, m.Why, m.By())
			continue
		}
		seed := ""
		if m.Scenario == "" && r.Runs > 0 {
			seed = fmt.Sprintf("%d, %d", r.Seed, r.Runs)
		}
		fmt.Printf("| %s | %s | %s | %s | %s | %v |\n", m.Name, m.Why, m.By(), r.Rule, seed, r.After.Round(time.Millisecond))
	}
	return missed, nil
}
