package proc

import (
	"fmt"
	"os/exec"
	"testing"
)

// The death of the parent closes the pipe just as release does.
func TestTetheredChildIsKilledWithoutParentDeathSignal(t *testing.T) {
	cmd := exec.Command("sleep", "60")
	release, err := StartTethered(cmd)
	if err != nil {
		t.Fatal(err)
	}
	release()
	if err := cmd.Wait(); fmt.Sprint(err) != "signal: killed" {
		t.Errorf("the child ended with %v", err)
	}
}
