package sessions

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/accountdiff"
	"github.com/phxsql/phxsql/internal/harness/exception"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// accountFaultCycle lists the faults to inject. The test runs generated sequences of account
// statements in batches, and each batch gets the next fault in the list.
const accountFaultCycle = "switchover,mysqld-committed,switchover,kill,switchover,kill-committed,switchover,mysqld"

var (
	accountCount  = flag.Int("accounts", 60, "number of sequences of account statements; see 'make test-accounts'")
	accountBatch  = flag.Int("accounts-batch", 30, "concurrent sequences per fault")
	accountSeed   = flag.Uint64("accounts-seed", 0, "seed of the first sequence; the others follow consecutively")
	accountFaults = flag.String("accounts-faults", accountFaultCycle, "faults of successive batches")
)

// compareAccounts runs generated account statements, logins and KILL statements across switchovers
// and kills. Error codes, the access of each account and SHOW GRANTS must match the stock server.
func compareAccounts(t *testing.T, c *drill.Cluster, stock *mysqltest.Server) {
	testenv.NeedsClientAddresses(t)
	if *accountBatch < 1 {
		t.Fatal("-accounts-batch must be positive")
	}
	tester := &accountdiff.Tester{Target: sessionTarget(t, c, readWritePort), Stock: stock.DB, StockAddress: stock.Addr}
	for _, n := range c.Nodes {
		tester.ReadOnly = append(tester.ReadOnly, n.RO)
	}
	fixture.NoError(t, tester.Setup(t.Context()))
	faults := slices.Concat(sessionPlans(t, c, *accountFaults)...)
	if len(faults) == 0 {
		t.Fatal("-accounts-faults must name a fault")
	}
	var report accountReport
	for i, sequences := range slices.Collect(slices.Chunk(accountSequences(t), *accountBatch)) {
		fault, began := faults[i%len(faults)], time.Now()
		results, err := tester.Run(fixture.Timeout(t, 8*time.Minute), sequences, fault)
		report.add(t, results, fault.Name)
		fixture.NoError(t, err)
		t.Logf("%d sequences, %d comparisons, %d differences; the batch (%s) took %.1f s",
			report.sequences, report.comparisons, report.differences, fault.Name, time.Since(began).Seconds())
	}
	report.exceptions.Report(t)
}

func accountSequences(t *testing.T) (sequences []accountdiff.Sequence) {
	first := *accountSeed
	if first == 0 {
		first = testenv.Seed(t, 1)
	}
	for i := range uint64(*accountCount) {
		sequences = append(sequences, accountdiff.Generate(first+i))
	}
	return sequences
}

type accountReport struct {
	sequences, comparisons, differences int
	exceptions                          exception.Tally
}

// add counts the results of a batch, and fails the test for each difference.
func (a *accountReport) add(t *testing.T, results []accountdiff.Result, fault string) {
	for _, r := range results {
		a.sequences++
		a.comparisons += r.Comparisons
		a.exceptions.Count(exception.Sequence, r.Exceptions...)
		for i := range r.Comparisons {
			var used exception.Set
			used.AddIf(i < r.OtherMessages, exception.OtherMessage)
			a.exceptions.Count(exception.Comparison, used...)
		}
		if r.Difference == nil {
			continue
		}
		t.Errorf("sequence %d differs: %v", r.Seed, r.Difference)
		if a.differences++; a.differences <= *sessionShow {
			t.Logf("after:\n%s\nrepeat with: make drill NAME=accounts SEED=%d RUNS=1 FLAGS='-accounts-faults %s'",
				strings.Join(r.Trace, "\n"), r.Seed, fault)
		}
	}
}
