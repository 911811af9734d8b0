package drill

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// The function linearizable must give the same result as porcupine's exhaustive search. The test
// uses short random histories in which many timestamps are equal.
func TestLinearizabilityCheckAgreesWithExhaustiveSearch(t *testing.T) {
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	verdicts := map[bool]int{}
	for range 20_000 {
		var history []porcupine.Operation
		writes := 1 + random.Int64N(4)
		for i := range writes + random.Int64N(5) {
			call := random.Int64N(15)
			o := porcupine.Operation{Input: registerOp{write: i < writes, value: i + 1}, Output: random.Int64N(writes + 1),
				Call: call, Return: call + random.Int64N(8)}
			if i < writes && random.IntN(4) == 0 {
				o.Return = math.MaxInt64
			}
			history = append(history, o)
		}
		want := porcupine.CheckOperations(registerModel, history)
		verdicts[want]++
		if linearizable(history) != want {
			t.Fatalf("want %v for %+v", want, history)
		}
	}
	if min(verdicts[true], verdicts[false]) < 2000 {
		t.Errorf("the histories are one-sided: %v", verdicts)
	}
}
