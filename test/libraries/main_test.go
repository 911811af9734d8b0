package libraries

import (
	"flag"
	"regexp"
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	programPattern  = flag.String("programs", "", "run the programs whose names match this regular expression; see 'make test-libraries'")
	languagePattern = flag.String("languages", ".", "run only the languages that match this regular expression")
	changePattern   = flag.String("rounds", ".", "run only the rounds that match this regular expression, such as kill/via-master")
	batchSize       = flag.Int("paused", 150, "the largest number of services and migrations that are paused at once")
	onlyCalm        = flag.Bool("calm", false, "only run the services and migrations on a stock server, and print their commands")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *programPattern == "" {
		m.Run()
		return
	}
	fixture.Main(m)
}

// matches reports whether a name matches the regular expression of a flag.
func matches(t *testing.T, pattern *string, name string) bool {
	matched, err := regexp.MatchString(*pattern, name)
	fixture.NoError(t, err)
	return matched
}
