// Command testrun runs suites of Go tests and summarizes their results. The script test/run calls it.
//
// Usage, in the module's root directory:
//
//	testrun [OPTION ...] SUITE[,SUITE ...] [FLAG of the tests ...]
//	testrun [OPTION ...] step INPUT[,INPUT ...] COMMAND [ARGUMENT ...]
//
// A suite is divided into jobs: one for each package, and one for each end-to-end test. Each test program is linked
// once, while earlier jobs run. A step is a single command, such as the linter.
//
// Each job that passes is recorded together with its inputs. With -reuse, a job is not repeated while those are
// unchanged. docs/internals/gate.md lists the inputs.
//
// The exit status is 1 if anything has failed, if a package did not build, or if no test has run. It is 2 for a
// wrong command line, and 130 after an interruption. The tests that an interruption ends are not reported, but a process that
// has not exited 10 seconds later is killed and named.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// usageError is an error in the command line.
type usageError struct{ error }

func main() {
	opt := options{root: ".", processors: runtime.NumCPU(), engine: engineFingerprint, stopLimit: defaultStopLimit}
	flag.StringVar(&opt.goCommand, "go", "go", "the go command")
	flag.StringVar(&opt.packages, "packages", "", "test only the packages whose import path matches this regular expression")
	flag.IntVar(&opt.clusters, "clusters", 1, "the number of end-to-end tests that run at the same time")
	flag.StringVar(&opt.programs, "programs", "", "keep test programs in this directory, for a later suite")
	flag.BoolVar(&opt.reuse, "reuse", false, "do not repeat jobs that have passed with the same inputs")
	flag.BoolVar(&opt.strict, "strict", false, "count a skipped test as failed, unless it belongs to another suite")
	flag.StringVar(&opt.recap, "recap", "", "also append the excerpts of the failures to this file")
	flag.Parse()
	opt.long = testenv.Long()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	passed, err := runCommandLine(ctx, opt, flag.Args())
	interrupted := ctx.Err() != nil
	stop()
	if interrupted {
		os.Exit(130)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "test/run:", err)
	}
	if errors.As(err, new(usageError)) {
		os.Exit(2)
	}
	if err != nil || !passed {
		os.Exit(1)
	}
}

func runCommandLine(ctx context.Context, opt options, args []string) (passed bool, err error) {
	switch {
	case len(args) == 0:
		return false, usageError{errors.New("name a suite")}
	case opt.reuse && opt.long:
		return false, usageError{fmt.Errorf("passes cannot be reused with %s=1, because each run has fresh seeds", testenv.EnvLong)}
	case args[0] != "step":
		return runSuites(ctx, opt, os.Stdout, strings.Split(args[0], ","), args[1:])
	case len(args) < 3:
		return false, usageError{errors.New("a step needs its inputs and a command")}
	}
	return runStep(ctx, opt, os.Stdout, strings.Split(args[1], ","), args[2:])
}
