package state_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// Two sessions run the same generated writes in two equal schemas, and one of them keeps losing its server. Each value
// that it then reads must be the other's, or be refused. After an ordinary write, it must not be refused.
func TestDerivedValuesMatchStockServer(t *testing.T) {
	testenv.NotShort(t)
	sessions := 100
	if testenv.Long() {
		sessions = 600
	}
	p := startTwins(t)
	for i := range sessions {
		if i%25 == 24 { // a negative ID can exhaust a table's counter
			p.truncate()
		}
		p.connect()
		for range 10 {
			p.round()
		}
	}
	t.Logf("answers: %v", p.answers)
}

// twinSchema is the schema of the session that keeps its server.
const twinSchema = "twin"

// twins runs each command in a session of package state, and in a plain connection.
type twins struct {
	*testing.T
	g       writeGenerator
	server  *mysqltest.Server
	moving  *session
	stock   *connection
	history []string
	answers map[string]int
}

func startTwins(t *testing.T) *twins {
	dir := t.TempDir()
	p := &twins{T: t, answers: map[string]int{}}
	p.g = writeGenerator{Rand: rand.New(rand.NewPCG(testenv.Seed(t, 1), 0)), file: filepath.Join(dir, "row")}
	if err := os.WriteFile(p.g.file, []byte("loaded\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	p.server = mysqltest.Start(t, mysqltest.Options{Args: []string{
		"--performance-schema=ON", "--skip-log-bin", "--secure-file-priv=" + dir,
		"--table-open-cache-instances=1", // the gaps between IDs depend on the earlier use of a table's handler
	}})
	p.server.Exec(t, "CREATE USER app", "GRANT FILE ON *.* TO app")
	for _, schema := range []string{defaultSchema, twinSchema} {
		p.server.Exec(t, "CREATE DATABASE "+schema, "GRANT ALL ON "+schema+".* TO app")
	}
	catalog := programs.New(programs.Source{Load: sqladmin.SessionsOf(p.server.DB).Programs, CatchUp: func(context.Context) error { return nil }})
	go catalog.Run(t.Context())
	p.moving = &session{recording: openRecording(t, "", p.server), catalog: catalog}
	p.define(derivedSchema)
	return p
}

func (p *twins) define(statements []string) {
	for _, schema := range []string{defaultSchema, twinSchema} {
		p.server.Exec(p.T, slices.Concat([]string{"USE " + schema}, statements)...)
	}
	p.history = append(p.history, "another session: "+statements[0])
	p.moving.generation++
	p.moving.catalog.Invalidate()
	_, err := p.moving.catalog.EffectsSince(p.Context(), new(statement.NameSet), time.Now())
	p.moving.recording.check(err)
}

func (p *twins) truncate() {
	for _, schema := range []string{defaultSchema, twinSchema} {
		for _, table := range insertTables {
			p.server.Exec(p.T, "TRUNCATE "+schema+"."+table)
		}
	}
}

func (p *twins) connect() {
	options := strings.Fields(p.g.pick("", "found-rows", "eof", "found-rows tracking"))
	r := p.moving.recording
	r.lines, r.next = nil, 0
	p.history = []string{fmt.Sprint("connect ", options)}
	p.stock.close()
	p.moving.connect(options)
	p.stock = r.connect(p.moving.caps, twinSchema)
	p.query(p.g.pick("DO 0", "DO 0", "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO'", "SET sql_mode = 'ANSI_QUOTES'"))
}

// query returns the outcomes in both sessions.
func (p *twins) query(text string) (got, want string) {
	payload := commandOf("query", text)
	got = p.moving.dispatch(payload)
	want = p.moving.describeResponse(payload, p.stock.roundTrip(payload, nil).Packets())
	p.history = append(p.history, fmt.Sprintf("%.200s: %s", text, got))
	return got, want
}

// round runs some writes, loses the server, and reads a value.
func (p *twins) round() {
	begin := len(p.history)
	inTransaction := p.g.IntN(4) == 0
	if inTransaction {
		p.query("BEGIN")
	}
	if p.g.IntN(3) > 0 { // it gives LAST_INSERT_ID() a value that later statements can keep
		p.run(generatedWrite{text: "INSERT INTO plain (v) VALUES ('first')"}, false)
	}
	for range p.g.IntN(2) * p.g.IntN(4) {
		p.run(p.g.write(), false)
	}
	last := p.g.write()
	changed := p.run(last, !inTransaction && p.g.IntN(4) == 0)
	if inTransaction {
		p.query("COMMIT")
	}
	usesChanging := strings.Contains(last.text, "changing")
	if usesChanging && p.g.IntN(3) == 0 {
		p.define(redefinitions[(p.moving.generation+1)%2])
	}
	p.move("crash")
	moved := p.g.IntN(10) == 0
	if moved {
		p.move(p.g.pick("crash", "switchover"))
	}
	reads := slices.Repeat([]string{readID}, 8)
	reads = append(reads, "SELECT @@identity", "SELECT @@last_insert_id", readRowCount, readRowCount, "SELECT ROW_COUNT(), LAST_INSERT_ID()", "SELECT 1")
	if strings.Contains(last.text, "@a") {
		reads = []string{"SELECT @a", "SELECT @b"}
	}
	read := p.g.pick(reads...)
	usedView := strings.Contains(strings.Join(p.history[begin:], ""), "zeroing") // the proxy does not know when
	p.read(read, changed && !moved && !usedView && slices.Contains(last.derivable, read))
}

func (p *twins) move(how string) {
	p.history = append(p.history, how)
	if got := p.moving.step(how); got != "moved" {
		p.fail(got)
	}
}

// run reports whether the write has changed a row, or is a successful CALL. An interrupted one gets its result from the log.
func (p *twins) run(w generatedWrite, interrupted bool) (changed bool) {
	s := p.moving
	payload, stockPayload := commandOf("query", w.text), commandOf("query", w.text)
	if w.prepared {
		var id uint32
		prepare := commandOf("prepare", w.text)
		if _, err := fmt.Sscanf(s.dispatch(prepare), "statement %d", &id); err != nil {
			p.fail(w.text + " was not prepared")
		}
		payload, stockPayload = w.execution(id), w.execution(p.stock.roundTrip(prepare, nil).Statement)
	}
	want := p.stock.roundTrip(stockPayload, nil)
	p.history = append(p.history, fmt.Sprintf("%.200s %x: ID %d, %d rows, %v, interrupted %t",
		w.text, payload[:min(len(payload), 40*len(w.parameters))], want.Result.InsertID, want.Result.AffectedRows, want.Err, interrupted))
	if interrupted && want.Err == nil && want.Result.AffectedRows > 0 && !strings.Contains(w.text, ";") {
		if got := s.crashAfter(payload); got != "moved" {
			p.fail(got)
		}
	} else if got := s.dispatch(payload); withoutDetails(got) != withoutDetails(s.describeResponse(stockPayload, want.Packets())) {
		p.fail(got)
	}
	if s.command.LeavesTransactionInDoubt() { // the proxy asks when the client pauses
		s.recording.check(s.state.Refresh(s.master))
	}
	return want.Err == nil && (want.Result.AffectedRows > 0 || strings.Contains(w.text, "CALL"))
}

// withoutDetails removes the bracketed parts of an outcome.
func withoutDetails(outcome string) string {
	outcome, _, _ = strings.Cut(outcome, " [")
	return outcome
}

func (p *twins) read(query string, derivable bool) {
	switch got, want := p.query(query); {
	case got == want:
		p.answers[query+" answered"]++
	case got == "refused 1105" && !derivable:
		p.answers[query+" refused"]++
	default:
		p.fail(fmt.Sprintf("got %s, want %s", got, want))
	}
}

func (p *twins) fail(why string) {
	p.Helper()
	p.Fatalf("%s, after:\n%s", why, strings.Join(p.history, "\n"))
}
