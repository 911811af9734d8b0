package state

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// lockModel has the level of each lock that a session really holds.
type lockModel map[string]int

// call makes a random call, and returns what the proxy sees of it.
func (m lockModel) call(random *rand.Rand) lockUse {
	name := []string{"a", "b"}[random.IntN(2)]
	u := lockUse{
		action:  []statement.LockAction{statement.Acquire, statement.Acquire, statement.Release, statement.Release, statement.ReleaseAll}[random.IntN(5)],
		name:    []lockName{{plain: name}, {plain: name}, {expression: name}, {}}[random.IntN(4)],
		certain: random.IntN(6) > 0,
	}
	result := resultOther
	switch {
	case !u.certain && random.IntN(2) == 0:
	case u.action == statement.ReleaseAll:
		clear(m)
	case u.action == statement.Acquire && (m[name] > 0 || random.IntN(4) > 0):
		m[name]++
		result = resultOne
	case u.action == statement.Release && m[name] > 0:
		m[name]--
		result = resultOne
	}
	maps.DeleteFunc(m, func(_ string, level int) bool { return level == 0 })
	if u.action == statement.ReleaseAll {
		u.name = lockName{}
	}
	if u.certain && random.IntN(4) > 0 {
		u.result = result
	}
	return u
}

// A client that renews its lock by acquiring it again must not reach a limit.
func TestNestedLevelsShareOneElement(t *testing.T) {
	var locks namedLocks
	for range 2 * maxResources {
		locks = locks.after(lockUse{action: statement.Acquire, name: lockName{plain: "a"}, certain: true, result: resultOne})
	}
	if len(locks) != 1 || !locks.exact() || locks.levels() != 2*maxResources {
		t.Errorf("locks: %v", locks)
	}
}

// Whenever the proxy would let a session migrate, it must know precisely which levels the session holds.
func TestNamedLocksMatchModel(t *testing.T) {
	moved := 0
	for seed := range uint64(20_000) {
		random := rand.New(rand.NewPCG(seed, 0))
		model := lockModel{}
		var locks namedLocks
		for step := range 8 {
			locks = locks.after(model.call(random))
			if random.IntN(5) == 0 {
				locks, _ = locks.inspected(slices.Sorted(maps.Keys(model)))
			}
			if !locks.exact() {
				continue
			}
			believed := lockModel{}
			for _, l := range locks {
				believed[l.plain+l.expression] += 1 + l.nested
				moved++
			}
			if !maps.Equal(believed, model) {
				t.Fatalf("seed %d, step %d: the session holds %v, not %v", seed, step, model, believed)
			}
		}
	}
	if moved < 10_000 {
		t.Errorf("only %d locks could have moved", moved)
	}
}
