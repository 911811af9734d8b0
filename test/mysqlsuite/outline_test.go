package mysqlsuite

import (
	"math/rand/v2"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/outlinetest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/harness/testtools"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

func downloadedTests(t *testing.T) []Test {
	suite, err := testtools.FetchRegression(t.Context(), install.Options{Progress: func(l string) { t.Log(l) }})
	if err != nil {
		t.Fatal(err)
	}
	tests, err := Tests(suite.Dir)
	if err != nil {
		t.Fatal(err)
	}
	return tests
}

func distinctStatements(t *testing.T, tests []Test, all bool) (texts []string) {
	seen := map[string]bool{}
	for _, test := range tests {
		statements, err := test.readStatements(all)
		if err != nil { // it includes a file whose name is computed
			continue
		}
		for _, text := range statements {
			if !seen[text] {
				seen[text] = true
				texts = append(texts, text)
			}
		}
	}
	if len(texts) == 0 {
		t.Fatal("the suite has no statements")
	}
	return texts
}

// The long test takes every statement of the suite, and the other a random sample.
func TestOutlinesAgreeWithServerOnRegressionSuite(t *testing.T) {
	testenv.OnlyFull(t)
	tests := downloadedTests(t)
	if !testenv.Long() {
		rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
		rng.Shuffle(len(tests), func(i, j int) { tests[i], tests[j] = tests[j], tests[i] })
		tests = tests[:100]
	}
	texts := distinctStatements(t, tests, false)
	oracle := outlinetest.Start(t)
	for _, text := range texts {
		if difference := oracle.Check(text); difference != "" {
			t.Errorf("%s: %.600q", difference, text)
		}
	}
	t.Logf("%d statements, %d accepted, %d with tables compared", len(texts), oracle.Accepted, oracle.Compared)
	if oracle.Compared < 100 {
		t.Error("too few statements were compared")
	}
}
