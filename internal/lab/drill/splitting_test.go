package drill

import (
	"io"
	"testing"
)

// While one follower has a fault, clients of the other nodes' splitting ports must get no errors.
func TestClientErrorOnHealthyNodeDuringFollowerFaultIsViolation(t *testing.T) {
	faults := []FaultRecord{
		{N: 1, Master: 2, InjectedAt: 10, RepairedAt: 20, HealthyAt: 40},
		{N: 2, Master: 1, Follower: 3, InjectedAt: 40, RepairedAt: 50, HealthyAt: 60},
	}
	onSplit := func(node int, previous, at int64) clientError { return clientError{node, true, previous, at, io.EOF} }
	for name, c := range map[string]struct {
		changes             []Change
		failed              []clientError
		checked, violations int
	}{
		"no error":                     {nil, nil, 1, 0},
		"on the master's port":         {nil, []clientError{onSplit(1, 35, 45)}, 1, 1},
		"during the recovery":          {[]Change{{At: 42, Node: 3}}, []clientError{onSplit(2, 54, 55)}, 1, 1},
		"on the follower's own port":   {nil, []clientError{onSplit(3, 44, 45)}, 1, 0},
		"before and after the fault":   {nil, []clientError{onSplit(1, 30, 35), onSplit(1, 59, 61)}, 1, 0},
		"idle since an earlier fault":  {nil, []clientError{onSplit(1, 15, 45)}, 1, 0},
		"idle since the last failover": {[]Change{{At: 30, Node: 1}}, []clientError{onSplit(2, 25, 45)}, 1, 0},
		"the master has changed":       {[]Change{{At: 47, Node: 1}}, []clientError{onSplit(1, 44, 45)}, 0, 0},
		"the master refuses clients":   {nil, []clientError{onSplit(1, 44, 45), {1, false, 44, 45, io.EOF}}, 0, 0},
	} {
		if checked, violations := checkFollowerFaults(faults, c.changes, c.failed); checked != c.checked || len(violations) != c.violations {
			t.Errorf("%s: %d faults checked, violations %q", name, checked, violations)
		}
	}
}
