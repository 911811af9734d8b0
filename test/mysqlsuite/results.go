package mysqlsuite

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"
)

// Verdict is the outcome of comparing a test on both servers.
type Verdict string

// The possible verdicts: the outputs are equal, the outputs differ, or the test was skipped.
const (
	Same    Verdict = "same"
	Differs Verdict = "differs"
	Skipped Verdict = "left out"
)

// Result is a test with its verdict.
type Result struct {
	Test    string
	Verdict Verdict
	Took    time.Duration
	// Reason explains why the test was skipped, or where the outputs first differ.
	Reason string
	// Statements are those whose output differs, as statements.txt lists them.
	Statements []string
}

// String formats the result as a line of a results file.
func (r Result) String() string {
	fields := []string{r.Test, string(r.Verdict), r.Took.Round(time.Millisecond).String(), r.Reason}
	return strings.Join(append(fields, r.Statements...), "\t")
}

// ReadResults reads a results file. A missing file has no results.
func ReadResults(file string) ([]Result, error) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var results []Result
	for line := range strings.Lines(string(text)) {
		parts := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(parts) < 4 {
			return nil, fmt.Errorf("%s: %q is not a valid result; remove it to run that test again", file, line)
		}
		took, err := time.ParseDuration(parts[2])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		results = append(results, Result{parts[0], Verdict(parts[1]), took, parts[3], parts[4:]})
	}
	return results, nil
}
