package operations

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// A node that is killed and restarted must read only the last segments of a long replicated log,
// and must still have the same data.
func TestRestartReadsOnlyEndOfLongLog(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease + "[log]\nkeep = \"2GiB\"\n"})
	ctx, n := fixture.Timeout(t, 10*time.Minute), c.Nodes[0]
	// Each update logs the value twice: in the row's before image and in its after image.
	err := c.Exec(ctx, slices.Concat([]string{"CREATE DATABASE d",
		"CREATE TABLE d.t (id INT PRIMARY KEY, n INT, b LONGBLOB)", "INSERT INTO d.t VALUES (1, 0, REPEAT('x', 1000000))"},
		slices.Repeat([]string{"UPDATE d.t SET n = n + 1"}, 300))...)
	if err != nil {
		t.Fatal(err)
	}
	testenv.EventuallyNil(t, "the journal's snapshot", func() error {
		_, err := os.Stat(filepath.Join(n.Dir(), "journal-index.json.gz"))
		return err
	})
	if err := errors.Join(n.KillAll(), n.Start(), c.WaitHealthy(ctx), c.Exec(ctx, "UPDATE d.t SET n = n + 1")); err != nil {
		t.Fatal(err)
	}
	db := fixture.OpenSocket(t, n)
	defer db.Close()
	var updates int
	if err := db.QueryRowContext(ctx, "SELECT n FROM d.t").Scan(&updates); err != nil || updates != 301 {
		t.Errorf("%d updates, %v", updates, err)
	}
	log, err := os.ReadFile(n.Log())
	opened := regexp.MustCompile(`"log opened".* bytes=(\d+)`).FindSubmatch(log)
	if err != nil || opened == nil || !strings.Contains(string(log), "journal resumed") {
		t.Fatalf("the journal was not resumed: %v\n%s", err, n.LogTail())
	}
	if read, _ := strconv.Atoi(string(opened[1])); read > 3*64<<20 {
		t.Errorf("it has read more than three segments: %s", opened[0])
	}
}
