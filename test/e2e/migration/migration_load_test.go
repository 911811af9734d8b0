package migration

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/exception"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/lab/drill/statements"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// These patterns match the statements that the load omits. docs/internals/migration-testing.md
// gives the reasons.
var (
	neverOnSource           = regexp.MustCompile(`(?i)PURGE BINARY LOGS|RESET PERSIST`)
	unsafeInCopy            = regexp.MustCompile(`(?i)MyISAM|` + statements.NonInnoDB)
	changesAccountsOrEvents = regexp.MustCompile(`(?i)\b(USER|ROLE|PASSWORD|GRANT|EVENT|event_scheduler)\b`)
)

var forMySQL57 = strings.NewReplacer(
	"CAST(y AS JSON)", "CAST(id AS JSON)", "x''", "x'00'", // replace values that later releases cannot create, because the initial copy refuses those values
	"CHARACTER SET ascii", "CHARACTER SET latin1", // avoid ascii columns: MySQL 5.7 accepts non-ASCII bytes in them, and the import's check refuses those bytes
	// Remove a clause that would make CREATE DATABASE fail on MySQL 5.7. A later RENAME TABLE into
	// the missing database could make that server lose the table in crash recovery.
	"DEFAULT ENCRYPTION 'N'", "",
)

// sourceLoad runs generated SQL statements on the source server. The source server may reject some
// of them. Every statement that it accepts must be replicated to the cluster.
type sourceLoad struct {
	t      *testing.T
	source *migrationSource
	seed   uint64
	// exceptions counts the omitted and replaced statements, unless it is nil.
	exceptions *exception.Tally

	excluded atomic.Pointer[regexp.Regexp]
	clients  sync.WaitGroup
	running  sync.RWMutex // held for reading by each session
	number   int          // the number of the next session
	drawn    uint64       // the number of tables generated so far
	changes  []string     // statements that change the generated tables
	// portable is the subset of the field changes that is safe to run on the cluster before a
	// failback, because the source server can replicate it. It omits statements on two kinds of
	// tables:
	//
	//   - Tables with a stored generated column that divides, because the precision of the result
	//     differs between MySQL releases.
	//   - Tables with a JSON column but no primary key, if the source server runs MySQL 5.7.
	//     'import --check' reports these tables as failback_json.
	portable []string

	mu  sync.Mutex
	log bytes.Buffer
}

const generatedSchema = "generated"

func newSourceLoad(t *testing.T, source *migrationSource, seed uint64) *sourceLoad {
	l := &sourceLoad{t: t, source: source, seed: seed}
	dir := fixture.TempDir(t)
	t.Cleanup(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if err := os.WriteFile(filepath.Join(dir, "statements.log"), l.log.Bytes(), 0o600); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(l.idle)
	setUp := slices.Concat(statements.Setup, []string{"CREATE DATABASE `" + generatedSchema + "`", tablegen.Settings}, tablegen.TypedValues)
	if refused := l.execute(-1, steps(setUp...)); refused > 0 {
		t.Fatalf("the source server refuses its schema:\n%s", &l.log)
	}
	l.execute(-1, steps(statements.SourceSetup...))
	return l
}

func steps(texts ...string) (all []statements.Step) {
	for _, text := range texts {
		all = append(all, statements.Step{Text: text})
	}
	return all
}

func (l *sourceLoad) exclude(matching *regexp.Regexp) { l.excluded.Store(matching) }

// idle waits until all sessions that were started have ended.
func (l *sourceLoad) idle() { l.clients.Wait() }

// pause waits for the running sessions to end, and blocks new sessions until the returned function
// is called.
func (l *sourceLoad) pause() (resume func()) {
	l.running.Lock()
	return l.running.Unlock
}

// tables creates and fills n generated tables that the source server accepts. It also changes rows
// in the tables that it created earlier.
func (l *sourceLoad) tables(n int) {
	l.changeRows(l.source.db, l.changes)
	for attempts := 0; n > 0; attempts++ {
		if attempts == 200 {
			l.t.Fatal("the source server refuses all generated tables")
		}
		l.drawn++
		g := tablegen.Generate(l.seed*1000 + l.drawn)
		definitions := g.Definitions(generatedSchema)
		if l.execute(-1, steps(append([]string{tablegen.Settings}, definitions...)...)) == 0 {
			l.execute(-1, steps(append([]string{tablegen.Settings}, g.Inserts(generatedSchema)...)...))
			l.changes = append(l.changes, g.Changes(generatedSchema)...)
			switch text := definitions[len(definitions)-1]; {
			case strings.Contains(text, "/ 7) STORED"):
			case l.source.series == "5.7" && strings.Contains(text, " JSON") && !strings.Contains(text, "PRIMARY KEY"):
			default:
				l.portable = append(l.portable, g.Changes(generatedSchema)...)
			}
			n--
		}
	}
}

// changeRows runs statements that change the generated tables on a server. The server may refuse
// some of the statements.
func (l *sourceLoad) changeRows(db *sql.DB, changes []string) {
	l.executeOn(db, -2, steps(append([]string{tablegen.Settings}, changes...)...))
}

// sessions starts n sessions on two concurrent clients.
func (l *sourceLoad) sessions(n int) {
	const clients = 2
	first := l.number
	l.number += n
	for client := range clients {
		l.clients.Go(func() {
			for number := first + client; number < first+n; number += clients {
				session := statements.NewSourceSession(l.seed, client, number)
				l.execute(client, append(steps("USE "+statements.Schema), session.Steps...))
			}
		})
	}
}

// execute runs steps in a new session, and returns the number of failed steps.
func (l *sourceLoad) execute(client int, all []statements.Step) (failed int) {
	return l.executeOn(l.source.db, client, all)
}

func (l *sourceLoad) executeOn(db *sql.DB, client int, all []statements.Step) (failed int) {
	l.running.RLock()
	defer l.running.RUnlock()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	conn, err := db.Conn(ctx)
	if err != nil {
		l.note(client, "connect", err)
		return len(all)
	}
	var prepared []string
	for _, step := range all {
		if l.omits(step.Text) {
			l.count(exception.OmittedStatement)
			continue
		}
		step.Text = l.adapt(step.Text)
		if id := xaPrepare.FindStringSubmatch(step.Text); id != nil {
			prepared = append(prepared, id[1])
		}
		err := executeStep(ctx, conn, step)
		l.note(client, step.Text, err)
		if err != nil {
			failed++
		}
	}
	// Roll back the XA transactions that the session has left prepared, as a transaction manager
	// would.
	for _, id := range prepared {
		_, err := conn.ExecContext(ctx, "XA ROLLBACK "+id)
		l.note(client, "XA ROLLBACK "+id, err)
	}
	_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // ends the session
	return failed
}

// adapt replaces the parts of a statement that the source's release mishandles.
func (l *sourceLoad) adapt(text string) string {
	// Avoid large TIME values. MySQL 8.4.2 prints a TIME of 32 hours or more incorrectly in
	// JSON, so the values could not be compared.
	adapted := strings.ReplaceAll(text, "TIME'-838:", "TIME'-31:")
	// A server that generates a primary key logs the definition that SHOW CREATE TABLE prints, in
	// which this member becomes another character. The cut-over would refuse the table's rows.
	if l.source.generatesKeys && !strings.Contains(text, "PRIMARY KEY") {
		adapted = strings.ReplaceAll(adapted, "(x'8790','a') CHARSET cp932", "(x'81E0','a') CHARSET cp932")
	}
	// With this mode, MySQL 8.0.33 disables all roles at a RENAME USER, until the next FLUSH PRIVILEGES.
	if l.source.needsRoles && strings.Contains(strings.ToUpper(text), "RENAME USER") {
		adapted = "SET sql_mode = REPLACE(@@sql_mode, 'PAD_CHAR_TO_FULL_LENGTH', ''); " + adapted
	}
	if l.source.series == "5.7" {
		adapted = forMySQL57.Replace(adapted)
	}
	var used exception.Set
	used.AddIf(adapted != text, exception.ReplacedStatement)
	l.count(used...)
	return adapted
}

func (l *sourceLoad) count(used ...*exception.Kind) {
	if l.exceptions != nil && *migrationOmit == "" {
		l.exceptions.Count(exception.SourceStatement, used...)
	}
}

var xaPrepare = regexp.MustCompile(`(?i)XA PREPARE ('[^ ;]+)`)

func (l *sourceLoad) omits(text string) bool {
	if excluded := l.excluded.Load(); excluded != nil && excluded.MatchString(text) {
		return true
	}
	if *migrationOmit != "" && regexp.MustCompile(*migrationOmit).MatchString(text) {
		return true
	}
	if strings.Contains(text, "SPATIAL KEY") && !strings.Contains(text, "PRIMARY KEY") { // MySQL's applier cannot find the rows of this kind of table
		return true
	}
	// Also omit a statement that refers to statements.NonASCIISchema in a character set other than
	// UTF-8. Even MySQL's own replication would give the object a different name on the replica.
	return neverOnSource.MatchString(text) || (!utf8.ValidString(text) && strings.Contains(text, statements.NonASCIISchema+".`"))
}

func executeStep(ctx context.Context, conn *sql.Conn, step statements.Step) error {
	if step.Args == nil {
		_, err := conn.ExecContext(ctx, step.Text)
		return err
	}
	stmt, err := conn.PrepareContext(ctx, step.Text)
	if err != nil {
		return err
	}
	_, err = stmt.ExecContext(ctx, step.Args...)
	return errors.Join(err, stmt.Close())
}

func (l *sourceLoad) note(client int, text string, err error) {
	outcome := "ok"
	if refused, ok := errors.AsType[*mysql.MySQLError](err); ok {
		outcome = fmt.Sprint(refused.Number)
	} else if err != nil {
		outcome = err.Error()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintf(&l.log, "%s %d %s %.2000q\n", time.Now().Format("15:04:05.000"), client, outcome, text)
}
