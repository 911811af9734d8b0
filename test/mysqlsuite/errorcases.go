package mysqlsuite

import (
	"regexp"
	"slices"
)

// ErrorCase is a part of a test, from one DROP TABLE up to the last expected error before the next one.
type ErrorCase struct {
	Statements []string
	// Failing has the indexes of the statements that fail in the suite's own release.
	Failing []int
}

var (
	dropsTable = regexp.MustCompile(`(?i)^drop\s+table`)
	onlyReads  = regexp.MustCompile(`(?i)^(\(|select|explain|show|desc|analyze|check)`)
)

// ErrorCases returns the parts of a test that expect an error, without the queries that succeed.
func (t Test) ErrorCases() (cases []ErrorCase, err error) {
	r := scriptReader{dir: t.scripts.dir, delimiter: ";", variables: map[string]string{}, followsLarge: true}
	err = r.read(t.file, 0)
	var c ErrorCase
	for i, text := range r.statements {
		fails := slices.Contains(r.failing, i)
		if fails {
			c.Failing = append(c.Failing, len(c.Statements))
		}
		if fails || !onlyReads.MatchString(text) {
			c.Statements = append(c.Statements, text)
		}
		if i < len(r.statements)-1 && (fails || !dropsTable.MatchString(text)) {
			continue
		}
		if len(c.Failing) > 0 {
			cases = append(cases, ErrorCase{c.Statements[:slices.Max(c.Failing)+1], c.Failing})
		}
		c = ErrorCase{}
	}
	return cases, err
}
