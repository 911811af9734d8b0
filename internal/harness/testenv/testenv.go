// Package testenv tells a test which suite it runs in, and provides random seeds and polling
// helpers.
//
// There are four suites, each of which includes the previous one. The short suite (go test -short)
// starts no server. The basic suite (make test) takes minutes, and tests each guarantee. The full suite
// (make test-full, or plain go test) must pass for every change, and uses fixed seeds. The long suite uses
// fresh seeds and adds the tests that take minutes each. The package imports nothing from this module, so
// any test can use it.
package testenv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	// EnvLong selects the long suite when it is set to 1.
	EnvLong = "PHXSQL_TEST_LONG"
	// EnvBasic selects the basic suite when it is set to 1.
	EnvBasic = "PHXSQL_TEST_BASIC"
	// EnvSeed is the environment variable that overrides every seed that Seed returns.
	EnvSeed = "PHXSQL_TEST_SEED"
	// OtherSuite is the prefix of the skip message of a test that belongs to another suite. A skip
	// with any other message means that the machine lacks a prerequisite, and counts as a failure
	// in CI.
	OtherSuite = "not in this suite: "
	// AttrWaited is the key of a test attribute (see testing.T.Attr) that holds how long the test
	// waited for other tests before it began. The program testrun subtracts this time from the
	// test's duration.
	AttrWaited = "waited"
)

// Long reports whether the long suite is running.
func Long() bool { return os.Getenv(EnvLong) == "1" }

// RunBy skips the test, with a message that names the make target that runs it.
func RunBy(t testing.TB, target string) {
	t.Helper()
	t.Skip(OtherSuite + "make " + target)
}

// OnlyLong skips the test outside the long suite.
func OnlyLong(t testing.TB) {
	t.Helper()
	if !Long() {
		RunBy(t, "test-long")
	}
}

// OnlyFull skips the test in the basic suite. It must be the first statement of a top-level test, because
// test/run finds these tests in the source.
func OnlyFull(t testing.TB) {
	t.Helper()
	if os.Getenv(EnvBasic) == "1" {
		RunBy(t, "test-full")
	}
}

// NotShort skips the test in the short suite. Use it for tests that start a server or take several
// seconds.
func NotShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		RunBy(t, "test")
	}
}

// NeedsPrograms skips the test unless all of the programs are installed.
func NeedsPrograms(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%s is not installed", name)
		}
	}
}

// Seed returns a random seed for the test. If the environment variable EnvSeed is set, it returns
// that value. Otherwise it returns a fresh seed in the long suite, and the given fixed seed in the
// other suites. If the test fails, Seed logs the command that repeats the test with the same seed.
func Seed(t testing.TB, fixed uint64) uint64 {
	t.Helper()
	seed := fixed
	if text := os.Getenv(EnvSeed); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("parse %s: %v", EnvSeed, err)
		}
	} else if Long() {
		seed = freshSeed
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("repeat with: %s", repeatCommand(t.Name(), seed))
		}
	})
	return seed
}

// freshSeed is the random seed of the long suite. It is generated once per process, so all calls of
// Seed return the same value. A test that calls Seed twice can therefore be reproduced by setting
// EnvSeed.
var freshSeed = 1 + uint64(rand.Int32())

// packageDir is the directory of the package under test. It is recorded at startup, before any test
// can change the working directory.
var packageDir, _ = os.Getwd()

func repeatCommand(test string, seed uint64) string {
	env := fmt.Sprintf("%s=%d", EnvSeed, seed)
	if Long() {
		env += " " + EnvLong + "=1"
	}
	top, _, _ := strings.Cut(test, "/")
	return fmt.Sprintf("%s go test -C %q -count=1 -run '^%s$'", env, packageDir, top)
}

const (
	// pollTimeout limits polling for a condition. It is much longer than any normal wait, even on a
	// busy machine, so it expires only in a failing test.
	pollTimeout     = 2 * time.Minute
	maxPollInterval = 20 * time.Millisecond
)

// Eventually polls until cond is true, and fails the test after two minutes.
func Eventually(t testing.TB, what string, cond func() bool) {
	t.Helper()
	EventuallyNil(t, what, func() error {
		if !cond() {
			return errors.New("the condition is still false")
		}
		return nil
	})
}

// EventuallyNil polls until the given function returns nil. After two minutes, it fails the test
// with the function's last error.
func EventuallyNil(t testing.TB, what string, check func() error) {
	t.Helper()
	deadline := time.Now().Add(pollTimeout)
	for interval := time.Millisecond; ; interval = min(2*interval, maxPollInterval) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s: %v", what, err)
		}
		time.Sleep(interval)
	}
}
