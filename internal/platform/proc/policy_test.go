package proc

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// policies counts the threads of a process by scheduling policy and nice value.
func policies(t *testing.T, pid int) map[[2]int]int {
	t.Helper()
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		t.Fatal(err)
	}
	counts := map[[2]int]int{}
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if attr, err := unix.SchedGetAttr(id, 0); err == nil {
			counts[[2]int{int(attr.Policy), int(attr.Nice)}]++
		}
	}
	return counts
}

// UseBatchPolicy changes the policy of all threads, but must preserve their nice value. If an
// administrator has already chosen a nondefault policy, that policy must remain.
func TestBatchSchedulingPolicyAppliesToAllThreads(t *testing.T) {
	if os.Getenv("PHXSQL_TEST_POLICY_CHILD") != "" {
		fmt.Println()
		_, _ = os.Stdin.Read(make([]byte, 1))
		return
	}
	testenv.NeedsPrograms(t, "chrt")
	for option, want := range map[string][2]int{"--other": {unix.SCHED_BATCH, unix.SCHED_NORMAL}, "--batch": {unix.SCHED_BATCH, unix.SCHED_BATCH}} {
		child := exec.CommandContext(t.Context(), "nice", "-n", "39", "chrt", option, "0", os.Args[0], "-test.run", "^"+t.Name()+"$")
		child.Env = append(os.Environ(), "PHXSQL_TEST_POLICY_CHILD=1")
		in, _ := child.StdinPipe()
		out, _ := child.StdoutPipe()
		if err := child.Start(); err != nil {
			t.Fatal(err)
		}
		if _, err := out.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		check := func(policy int) {
			if got := policies(t, child.Process.Pid); len(got) != 1 || got[[2]int{policy, 19}] < 2 {
				t.Errorf("started with %s: threads by policy and nice value: %v, want only policy %d", option, got, policy)
			}
		}
		restore, err := UseBatchPolicy(child.Process.Pid)
		if err != nil {
			t.Fatal(err)
		}
		check(want[0])
		if err := restore(); err != nil {
			t.Fatal(err)
		}
		check(want[1])
		in.Close()
		_ = child.Wait()
		if err := restore(); err != nil {
			t.Errorf("after the process has exited: %v", err)
		}
	}
}
