package libraries

import (
	"flag"
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var programPattern = flag.String("programs", "", "run the programs whose names match this regular expression; see 'make test-libraries'")

func TestMain(m *testing.M) {
	flag.Parse()
	if *programPattern == "" {
		m.Run()
		return
	}
	fixture.Main(m)
}
