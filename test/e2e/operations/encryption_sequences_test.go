package operations

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var encryptionSequences = flag.Int("encryption-sequences", 0, "number of long generated sequences of encryption at rest; 0 runs one short sequence")

// A generated sequence converts a cluster among DDL, partition exchanges, rebuilds, restores and rotations. After each step:
//
//   - No file of a member that calls itself encrypted has the marker.
//   - Each member answers a set of queries like a stock server that got the same statements, and was never converted.
//     The exception is that an encrypted table has no histograms. The preview must name each table that loses one.
//
// At the end, an operator who does only what the status asks must get all members encrypted.
func TestEncryptedStatusHoldsInGeneratedSequences(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	first := testenv.Seed(t, 1)
	for seed := first; seed < first+uint64(max(1, *encryptionSequences)); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s := &encryptionSequence{
				markedCluster: startMarked(t, fixture.Engine, false), stock: mysqltest.Start(t, mysqltest.Options{}),
				schema: generatedSchema{random: rand.New(rand.NewPCG(seed, 0))},
			}
			for _, step := range s.plan(*encryptionSequences > 0) {
				t.Log("step:", step.name)
				step.do()
				s.check()
			}
			s.requireNoMarker("all steps")
			t.Logf("%d searches of members that were encrypted", s.searches)
		})
	}
}

type encryptionSequence struct {
	*markedCluster
	stock    *mysqltest.Server
	schema   generatedSchema
	backup   *fixture.Backup
	restores int
	searches int
}

type sequenceStep struct {
	name string
	do   func()
}

// plan shuffles the steps before and after the members get keys.
func (s *encryptionSequence) plan(long bool) []sequenceStep {
	generated := func(name string, generate func() []string) sequenceStep {
		return sequenceStep{name, func() { s.execOnBoth(generate()...) }}
	}
	change, exchange := generated("change", s.schema.change), generated("exchange", s.schema.exchange)
	convert, finish := sequenceStep{"convert", s.convert}, sequenceStep{"follow the status", s.followStatus}
	rotate := sequenceStep{"rotate", func() { s.run("encryption", "rotate") }}
	replace, damage := sequenceStep{"rebuild after a local write", s.rebuildAfterLocalWrite}, sequenceStep{"rebuild after damage", s.rebuild}
	before := []sequenceStep{change, change, exchange}
	after := append(slices.Repeat([]sequenceStep{change, change, exchange}, 3), convert, rotate, replace)
	last := []sequenceStep{finish}
	if long {
		restore, backUp := sequenceStep{"restore", func() { s.restore(false) }}, sequenceStep{"back up", s.backUp}
		last = append(last, sequenceStep{"restore the converted data", func() { s.restore(true) }})
		restart := sequenceStep{"restart", func() { s.run("rolling-restart") }}
		switchover := sequenceStep{"switchover", func() { s.run("switchover") }}
		before = append(before, oneOf(s.schema.random, change, backUp), oneOf(s.schema.random, change, replace, damage))
		after = append(slices.Repeat(after, 2), finish, damage, restart, switchover, backUp, restore, restore)
	}
	for _, steps := range [][]sequenceStep{before, after} {
		s.schema.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	}
	create := generated("create", func() []string { return append([]string{"CREATE DATABASE shop"}, s.schema.createEach()...) })
	return slices.Concat([]sequenceStep{create}, before, []sequenceStep{{"add keys", s.addKeys}}, after, last)
}

// execOnBoth runs statements in one new session on the cluster, and in one on the stock server.
func (s *encryptionSequence) execOnBoth(statements ...string) {
	s.t.Helper()
	s.t.Log(strings.Join(statements, "; "))
	s.exec(statements...)
	_, err := answers(s.ctx, s.stock.DB, statements)
	fixture.NoError(s.t, err)
}

// answers runs statements in a session that is not used again, and returns their results.
func answers(ctx context.Context, db *sql.DB, statements []string) (string, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return "", err
	}
	defer reconnect.Discard(conn)
	var text strings.Builder
	for _, statement := range statements {
		rows, err := table.Strings(ctx, conn, statement)
		if err != nil {
			return "", fmt.Errorf("%s: %w", statement, err)
		}
		for i, row := range rows {
			fmt.Fprintf(&text, "%s: row %d: %q\n", statement, i, row)
		}
	}
	return text.String(), nil
}

func (s *encryptionSequence) addKeys() {
	fixture.NoError(s.t, s.Encrypt())
	s.run("rolling-restart")
	testenv.EventuallyNil(s.t, "the schema's default", func() error {
		return fixture.CheckValue(s.Cluster, s.Nodes[0], "SELECT default_encryption FROM information_schema.schemata WHERE schema_name = 'shop'", "YES")
	})
}

// convert drops the tables that the conversion refuses. It may refuse only those whose values depend on a session.
func (s *encryptionSequence) convert() {
	s.checkPreview()
	out, err := s.Run(s.ctx, convertLosingArgs...)
	s.t.Log(out)
	refused := s.report().Tables
	if err != nil && len(refused) == 0 {
		s.t.Fatal(err)
	}
	for _, plain := range refused {
		name := "shop.`" + plain.Table + "`"
		if !slices.ContainsFunc(s.schema.tables, func(t generatedTable) bool { return t.name == name && t.shape.session != "" }) {
			s.t.Fatalf("%s is not converted: %v", name, err)
		}
		s.compareMembers()
		s.execOnBoth(s.schema.drop(name)...)
	}
}

// checkPreview requires a warning for each plain table with a histogram.
func (s *encryptionSequence) checkPreview() {
	preview, err := api.PreviewEncryption.Call(s.ctx, s.API())
	fixture.NoError(s.t, err)
	analyzed := s.analyzedOnStock()
	for _, plain := range s.report().Tables {
		warns := slices.ContainsFunc(preview.Losses, func(l api.EncryptionLoss) bool { return l.Object == "table shop."+plain.Table })
		if warns != slices.Contains(analyzed, plain.Table) {
			s.t.Fatalf("the tables with histograms are %q, but the preview for %s is %v", analyzed, plain.Table, preview.Losses)
		}
	}
}

func (s *encryptionSequence) analyzedOnStock() []string {
	names, err := table.Values[string](s.ctx, s.stock.DB, "SELECT DISTINCT table_name FROM information_schema.column_statistics WHERE schema_name = 'shop'")
	fixture.NoError(s.t, err)
	return names
}

// dropLostHistograms removes the stock server's histograms of the tables that have the option ENCRYPTION='Y' in the cluster.
func (s *encryptionSequence) dropLostHistograms() {
	db, err := s.Open(s.Nodes[0].RW, "")
	fixture.NoError(s.t, err)
	defer db.Close()
	encrypted, err := table.Values[string](s.ctx, db,
		"SELECT table_name FROM information_schema.tables WHERE table_schema = 'shop' AND create_options LIKE '%ENCRYPTION=''Y''%'")
	fixture.NoError(s.t, err)
	for _, name := range s.analyzedOnStock() {
		if slices.Contains(encrypted, name) {
			fixture.NoError(s.t, table.Exec(s.ctx, s.stock.DB, "ANALYZE TABLE shop.`"+name+"` DROP HISTOGRAM ON v, id"))
		}
	}
}

// rebuildAfterLocalWrite makes a follower replace its data, and keep the old data for inspection.
func (s *encryptionSequence) rebuildAfterLocalWrite() {
	n := fixture.SomeFollower(s.t, s.Cluster)
	before := s.rebuilds(n)
	fixture.ExecUnlogged(s.t, s.ctx, n, "SET sql_log_bin = 1", "CREATE TABLE shop.local (id INT PRIMARY KEY)")
	fixture.AwaitRebuilt(s.t, "a local write", n, before+1)
}

func (s *encryptionSequence) backUp() {
	if s.backup == nil {
		s.run("config", "set", "backup.verify", "0s") // a test restore could write plain tables between a status and its search
		s.backup = fixture.EnableBackups(s.t, s.Cluster, s.t.TempDir())
		s.backup.Await(s.t)
		return
	}
	s.run("backup", "now")
}

// restore checks a new cluster with the current data, before and after the restart that erases its old pages. If all
// tables are converted, the new cluster must then be encrypted.
func (s *encryptionSequence) restore(converted bool) {
	if s.backup == nil {
		s.backUp()
	}
	s.backup.RecordPoint(s.t)
	s.backup.Await(s.t)
	s.restores++
	var dir string
	s.backup.Restore(s.t, 10+s.restores, func(t *testing.T, _ *fixture.Backup, n *drill.Node) {
		dir = n.Dir()
		t.Log("before the restart:", s.checkRestored(n))
		fixture.NoError(t, errors.Join(n.Stop(s.ctx), n.Start()))
		t.Log("after the restart:", s.checkRestored(n))
		if converted {
			testenv.EventuallyNil(t, "the status of the restored node", func() error { return s.checkRestored(n) })
		}
	})
	fixture.NoError(s.t, os.RemoveAll(dir)) // it is no member, so no later conversion reaches it
}

// checkRestored compares a restored node, and searches it if it is encrypted. Otherwise, it returns the status as an error.
func (s *encryptionSequence) checkRestored(n *drill.Node) error {
	testenv.EventuallyNil(s.t, "the restored node", func() error { return s.compare(n) })
	if out, err := s.Run(s.ctx, "encryption", "status", "--config", n.Config()); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	s.search(n)
	return nil
}

func (s *encryptionSequence) report() api.EncryptionReport {
	report, err := api.GetEncryption.Call(s.ctx, s.API())
	fixture.NoError(s.t, err)
	return report
}

// plainCopy matches the directory of replaced data in a status.
var plainCopy = regexp.MustCompile(`files in (\S+/data\.(?:old|refused)[^/,]*),`)

// followStatus converts the tables, and then does only what the status asks for.
func (s *encryptionSequence) followStatus() {
	s.convert()
	s.check()
	if strings.Contains(fmt.Sprint(s.report().Members), "rolling-restart") {
		s.run("rolling-restart")
		s.check()
	}
	for _, match := range plainCopy.FindAllStringSubmatch(fmt.Sprint(s.report().Members), -1) {
		if !strings.HasPrefix(match[1], s.dir()+string(filepath.Separator)) {
			s.t.Fatalf("the status names %s, which is not the cluster's", match[1])
		}
		fixture.NoError(s.t, os.RemoveAll(match[1]))
	}
	testenv.EventuallyNil(s.t, "the status", func() error { return <-begin(s.ctx, s.Cluster, "encryption", "status") })
}

func (s *encryptionSequence) check() {
	s.compareMembers()
	for _, member := range s.report().Members {
		if member.State == api.EncryptionComplete {
			s.search(s.Nodes[member.ID-1])
		}
	}
}

func (s *encryptionSequence) search(n *drill.Node) {
	s.searches++
	if found := filesWithMarker(s.t, n.Dir()); len(found) > 0 {
		s.t.Fatalf("node %d is encrypted, but the marker is in %q", n.ID, found)
	}
}

func (s *encryptionSequence) compareMembers() {
	fixture.NoError(s.t, s.WaitHealthy(s.ctx))
	s.dropLostHistograms()
	for _, n := range s.Nodes {
		fixture.NoError(s.t, s.compare(n))
	}
}

func (s *encryptionSequence) compare(n *drill.Node) error {
	db, err := s.Open(n.RO, "")
	if err != nil {
		return err
	}
	defer db.Close()
	want, stockErr := answers(s.ctx, s.stock.DB, s.schema.queries())
	got, err := answers(s.ctx, db, s.schema.queries())
	if err == nil && stockErr == nil && got != want {
		err = fmt.Errorf("node %d differs from the stock server:\n%s", n.ID, drill.Difference(want, got))
	}
	return errors.Join(stockErr, err)
}
