package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

func TestStateOfDataDirDecidesWhetherNodeKeepsItsID(t *testing.T) {
	claim := func(dir string) error { return Claim(dir, 7) }
	log := func(dir string) error { return os.Mkdir(LogDir(dir), 0o750) }
	halfMoved := func(dir string) error {
		return errors.Join(os.Mkdir(filepath.Join(dir, formerName), 0o750),
			os.Rename(filepath.Join(dir, nodeFileName), filepath.Join(dir, formerName, nodeFileName)))
	}
	type steps []func(string) error
	for name, c := range map[string]struct {
		steps  steps
		id     paxos.NodeID
		former bool
	}{
		"empty":                       {nil, 0, false},
		"in use":                      {steps{claim, log}, 7, false},
		"the log is lost":             {steps{claim}, 0, true},
		"crash before the creation":   {steps{BeginCreation, claim, log}, 0, false},
		"crash during a restore":      {steps{claim, BeginRestore, log}, 0, false},
		"discarded":                   {steps{claim, log, Discard}, 0, true},
		"crash while it is set aside": {steps{claim, log, Discard, halfMoved}, 0, true},
	} {
		dir := t.TempDir()
		for _, step := range c.steps {
			if err := step(dir); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		for range 2 {
			if id, err := Settle(dir); err != nil || id != c.id || HasFormer(dir) != c.former {
				t.Errorf("%s: ID %d, former data %v, error %v", name, id, HasFormer(dir), err)
			}
		}
		if c.former && (HasLog(dir) || Claim(dir, 107) != nil) {
			t.Errorf("%s: the directory cannot be used with a new ID", name)
		}
	}
}

func TestInterruptedJoinKeepsFormerData(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(Claim(dir, 7), os.Mkdir(LogDir(dir), 0o750), Discard(dir)); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if id, err := Settle(dir); id != 0 || err != nil || !HasLog(filepath.Join(dir, formerName)) {
			t.Fatalf("ID %d, former log %v, error %v", id, HasLog(filepath.Join(dir, formerName)), err)
		}
		// A join begins, and the process ends before it has created the log.
		if err := errors.Join(Claim(dir, 107), WriteFile(filepath.Join(dir, "join"), nil)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDiscardKeepsDataOfLastNodeIDThatFinishedJoining(t *testing.T) {
	settle := func(dir string) error { _, err := Settle(dir); return err }
	join := func(dir string) error {
		return errors.Join(Claim(dir, 107), WriteFile(filepath.Join(dir, JoinFileName), nil), os.Mkdir(LogDir(dir), 0o750))
	}
	joined := func(dir string) error { return os.Remove(filepath.Join(dir, JoinFileName)) }
	type steps []func(string) error
	for name, c := range map[string]struct {
		steps steps
		kept  paxos.NodeID
	}{
		"superseded while joining":       {steps{settle, join, Discard}, 7},
		"superseded in two joins":        {steps{settle, join, Discard, settle, join, Discard}, 7},
		"crash while a join is deleted":  {steps{settle, join, Discard, joined, Discard}, 7},
		"crash after a join is deleted":  {steps{settle, join, Discard, abandonJoin}, 7},
		"superseded after it has joined": {steps{settle, join, joined, Discard}, 107},
	} {
		dir := t.TempDir()
		if err := errors.Join(Claim(dir, 7), os.Mkdir(LogDir(dir), 0o750), Discard(dir)); err != nil {
			t.Fatal(err)
		}
		for _, step := range c.steps {
			if err := step(dir); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if id, err := Settle(dir); id != 0 || err != nil || HasLog(dir) || has(dir, discardName) {
			t.Errorf("%s: the directory cannot be used with a new ID: ID %d, error %v", name, id, err)
		}
		former := filepath.Join(dir, formerName)
		if id, err := Owner(former); id != c.kept || err != nil || !HasLog(former) {
			t.Errorf("%s: kept the data of node %d, want %d; error %v", name, id, c.kept, err)
		}
	}
}

func TestDataDirWithLogButNoNodeIDIsRejected(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(LogDir(dir), 0o750); err != nil {
		t.Fatal(err)
	}
	if _, err := Settle(dir); err == nil {
		t.Error("a directory with a log and without an owner counts as empty")
	}
}
