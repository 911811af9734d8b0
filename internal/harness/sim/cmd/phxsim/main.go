// Command phxsim runs the simulator of package sim. Each seed determines one schedule, which is a
// complete simulation with its faults. Without -n, phxsim runs new seeds for a fixed time. It
// prints each failure with its trace and the command that reproduces it. An interrupt stops phxsim
// after the current schedule.
package main

import (
	"context"
	"flag"
	"fmt"
	"math"
	"os"
	"os/signal"
	"runtime/debug"
	"runtime/pprof"
	"sync"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/harness/sim"
)

func main() {
	forTime := flag.Duration("for", time.Minute, "how long to run fresh seeds")
	seed := flag.Uint64("seed", 0, "the first seed; 0 derives it from the current time")
	step := flag.Uint64("step", 1, "distance from one seed to the next")
	count := flag.Uint64("n", 0, "number of seeds; 0: as many as the time allows")
	lines := flag.Int("trace", 60, "number of trace steps to print for a failure")
	quiet := flag.Bool("quiet", false, "print a failure in one line")
	keep := flag.Bool("keep", false, "continue after a failure")
	workers := flag.Int("j", 1, "number of schedules at a time")
	scenario := flag.String("scenario", "", "play this scenario instead of seeds")
	skipEarlyChecks := flag.Bool("blind", false, "in a scenario, disable the checks that detect a bug before it causes harm")
	prints := flag.Bool("fingerprints", false, "print a hash of what the nodes send and write in each of -n seeds, instead of reporting failures")
	profile := flag.String("cpuprofile", "", "write a CPU profile to this file")
	flag.Parse()
	debug.SetGCPercent(800) // collect less often: schedules are short and retain almost no memory
	if *profile != "" {
		f, err := os.Create(*profile)
		if err != nil {
			fmt.Fprintln(os.Stderr, "phxsim: create profile:", err)
			os.Exit(2)
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			fmt.Fprintln(os.Stderr, "phxsim: start profile:", err)
			os.Exit(2)
		}
		defer pprof.StopCPUProfile()
	}
	if *scenario != "" {
		os.Exit(play(*scenario, *skipEarlyChecks, *lines, *quiet))
	}
	if *prints {
		fingerprints(*seed, *step, *count)
		return
	}
	if *seed == 0 {
		*seed = uint64(time.Now().UnixNano()) >> 10
	}
	start := time.Now()
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	more := func(done uint64) bool {
		return interrupted.Err() == nil && ((*count == 0 && time.Since(start) < *forTime) || done < *count)
	}
	sum, failures := runAll(*workers, *seed, *step, *keep, more, func(v *sim.Violation) { report(v, *lines, *quiet, time.Since(start)) })
	took := time.Since(start)
	fmt.Printf("phxsim: %d schedules from seed %d in %v (%.0f/s, %.0f per second of CPU), "+
		"%d steps, %d instances chosen, %d proposals acknowledged, %d terms, "+
		"%d crashes, %d memberships, %d snapshots (%d refused), %d full disks, %d failed syncs, "+
		"%d flipped bits (%d entries repaired, %d nodes lost), %d restored disks (%d abstentions, %d conflicts), "+
		"%d operations in %d histories, %d failures\n",
		sum.Schedules, *seed, took.Round(time.Millisecond), float64(sum.Schedules)/took.Seconds(), float64(sum.Schedules)/cpuSeconds(),
		sum.Steps, sum.Chosen, sum.Acknowledged, sum.Terms, sum.Crashes, sum.Members, sum.Snapshots, sum.Refused, sum.Full, sum.SyncFails,
		sum.Flips, sum.Repaired, sum.Lost, sum.Restores, sum.Abstained, sum.Conflicts, sum.Ops, sum.Histories, failures)
	if failures > 0 {
		pprof.StopCPUProfile()
		os.Exit(1)
	}
}

// fingerprints simulates the given number of seeds, and prints for each a hash of everything that
// the nodes sent, wrote and reported. If two versions of the code print the same hashes, they
// behave identically on those seeds.
func fingerprints(seed, step, count uint64) {
	for range count {
		sum, v := sim.Fingerprint(seed)
		fmt.Printf("%d %x %v\n", seed, sum[:12], v == nil)
		seed += step
	}
}

// runAll simulates seeds concurrently, for as long as the function more returns true. It stops
// after the first failure, unless keep is true.
func runAll(workers int, seed, step uint64, keep bool, more func(done uint64) bool, failed func(*sim.Violation)) (sum sim.Stats, failures int) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	taken := uint64(0)
	take := func() (uint64, bool) {
		mu.Lock()
		defer mu.Unlock()
		if (failures > 0 && !keep) || !more(taken) {
			return 0, false
		}
		taken++
		return seed + (taken-1)*step, true
	}
	for range max(1, workers) {
		wg.Go(func() {
			for s, ok := take(); ok; s, ok = take() {
				st, v := sim.Run(s)
				mu.Lock()
				sum.Add(st)
				if v != nil {
					failures++
					failed(v)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return sum, failures
}

// cpuSeconds returns the CPU time that this process has used.
func cpuSeconds() float64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return math.NaN()
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds()
}

func play(name string, skipEarlyChecks bool, lines int, quiet bool) (code int) {
	sc, ok := sim.FindScenario(name)
	if !ok {
		fmt.Fprintf(os.Stderr, "phxsim: there is no scenario %q; there are:\n", name)
		for _, sc := range sim.Scenarios {
			fmt.Fprintf(os.Stderr, "  %-24s %s\n", sc.Name, sc.Why)
		}
		return 2
	}
	start := time.Now()
	_, v := sc.Run(skipEarlyChecks, !quiet)
	switch {
	case v == nil:
		fmt.Printf("phxsim: scenario %s holds\n", name)
		return 0
	case quiet:
		fmt.Printf("phxsim: FAIL rule=%s seed=%d after=%v\n", v.Rule, v.Seed, time.Since(start).Round(time.Millisecond))
		return 1
	}
	printTail(v, lines)
	fmt.Printf("phxsim: scenario %s: FAIL %v\n", name, v)
	return 1
}

func printTail(v *sim.Violation, lines int) {
	for _, l := range v.Trace[max(0, len(v.Trace)-lines):] {
		fmt.Println(l)
	}
}

func report(v *sim.Violation, lines int, quiet bool, after time.Duration) {
	if quiet {
		fmt.Printf("phxsim: FAIL rule=%s seed=%d after=%v\n", v.Rule, v.Seed, after.Round(time.Millisecond))
		return
	}
	_, again := sim.Explain(v.Seed)
	if again != nil {
		printTail(again, lines)
	}
	fmt.Printf("phxsim: FAIL %v\nrepeat with: go run ./internal/harness/sim/cmd/phxsim -seed %d -n 1\n", v, v.Seed)
}
