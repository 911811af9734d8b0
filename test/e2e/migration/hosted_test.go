package migration

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/hostedmysql"
	"github.com/phxsql/phxsql/internal/harness/inventory"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill/statements"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var hostedRuns = flag.Int("hosted-runs", 0, "number of generated migrations from each model of a hosted service")

// hostedAdvice is what the check must say about a model with its default settings: the service's
// name, and a part of the remedy of each finding that stops the import or concerns the cut-over.
var hostedAdvice = map[string]map[string]string{
	"rds": {
		"service": "Amazon RDS", "binlog_format": "DB parameter group", "binlog_expires": "rds_set_configuration",
		"read_only": "DB parameter group", "snapshot_wait": "no action",
	},
	"aurora": {
		"service": "Amazon Aurora", "no_binlog": "DB cluster parameter group", "binlog_expires": "rds_set_configuration",
		"read_only": "DB cluster parameter group", "read_only_exempt": "rds_kill", "snapshot_wait": "no action",
	},
	"cloudsql": {"service": "Google Cloud SQL", "no_binlog": "point-in-time recovery", "read_only": "database flag", "read_only_exempt": "KILL"},
	"azure": {
		"service": "Azure Database for MySQL", "binlog_row_image": "server parameter", "binlog_expires": "server parameter", "read_only": "server parameter",
	},
}

// TestHostedMigrations migrates from the models of hosted services under generated load. The
// operator has only the service's administrator and console, and does what the commands advise.
func TestHostedMigrations(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel() // only the subtests start clusters
	models := []hostedmysql.Model{hostedmysql.Aurora}
	if *hostedRuns > 0 || testenv.Long() {
		models = hostedmysql.Models
	}
	for _, model := range models {
		for run := range uint64(max(*hostedRuns, 1)) {
			seed := *migrationSeed + run
			t.Run(fmt.Sprintf("%s/%d", model.Name, seed), func(t *testing.T) {
				fixture.Parallel(t)
				newHostedMigration(t, model, seed).run()
			})
		}
	}
}

// hostedMigration is one run of TestHostedMigrations.
type hostedMigration struct {
	*migration
	service *hostedmysql.Instance
}

func newHostedMigration(t *testing.T, model hostedmysql.Model, seed uint64) hostedMigration {
	service, err := model.Launch(t.Context(), mysqltest.Series(t, model.Series))
	fixture.NoError(t, err)
	t.Cleanup(service.Close)
	m := &migration{t: t, ctx: fixture.Timeout(t, 10*time.Minute), random: rand.New(rand.NewPCG(seed, 1))}
	m.migrationPlan = migrationPlan{seed: seed, source: model.Series, inCopy: noVictim}
	m.from = &migrationSource{t: t, series: model.Series, addr: service.Addr, tls: withoutTLS, own: service.Server.DB, needsRoles: true}
	m.from.db = fixture.OpenAs(t, service.Addr, hostedmysql.Admin, hostedmysql.Password)
	fixture.NoError(t, service.SetParameter(m.ctx, "log_bin_trust_function_creators", "ON")) // for the load's triggers
	mustExec(t, m.from.db, "CREATE USER mover IDENTIFIED BY '"+sourcePassword+"'; GRANT SELECT, RELOAD, PROCESS, SHOW VIEW, TRIGGER, EVENT, "+
		"LOCK TABLES, CREATE TEMPORARY TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO mover")
	m.to = startMigrationTarget(t, "", 1)
	m.admin = fixture.OpenAs(t, m.to.Nodes[0].RW, m.to.User, m.to.Password)
	generatesKeys, err := table.Values[string](m.ctx, m.from.own, "SELECT @@GLOBAL.sql_generate_invisible_primary_key")
	fixture.NoError(t, err)
	m.from.db.SetMaxIdleConns(0) // open sessions keep the previous value of a parameter
	// The load's schema has an AUTO_INCREMENT column outside the primary key, which rules out a generated key.
	fixture.NoError(t, service.SetParameter(m.ctx, "sql_generate_invisible_primary_key", "0"))
	m.load = newSourceLoad(t, m.from, seed)
	fixture.NoError(t, service.SetParameter(m.ctx, "sql_generate_invisible_primary_key", generatesKeys[0]))
	m.from.generatesKeys = generatesKeys[0] == "1"
	m.ledger = newWriteLedger(t, m.from)
	mustExec(t, m.from.db, "DROP USER ledger")
	fixture.NoError(t, service.CreateAdmin(m.ctx, "ledger")) // the application has only the service's own grants
	return hostedMigration{m, service}
}

func (h hostedMigration) run() {
	h.prepare()
	h.ledger.write(h.from.addr) // this client never moves to the cluster
	h.load.tables(2)
	h.load.sessions(sessionsBefore)
	h.load.idle()
	h.check()

	h.load.exclude(unsafeInCopy)
	h.load.sessions(sessionsInCopy)
	h.copy()
	fixture.NoError(h.t, h.service.ExpireLogs(h.ctx))
	h.load.idle()

	h.load.exclude(nil)
	h.ledger.write(h.to.Nodes[0].RW)
	h.load.sessions(sessionsReplicating)
	h.load.tables(1)
	h.load.idle()
	accounts := h.take(h.from.own, inventory.Accounts)
	events := h.take(h.from.own, inventory.Events)
	logins := h.take(h.from.own, inventory.Logins(h.from.addr, statements.Passwords))
	h.catchUp()
	h.resetPasswords()
	h.cutOver()

	h.ledger.awaitWrite(h.to.Nodes[0].RW)
	h.requireEqual("the accounts", accounts, h.admin, inventory.Accounts)
	h.requireEventsTakenOver(events)
	h.requireEqual("the logins", logins, h.admin, inventory.Logins(h.to.Nodes[0].RW, statements.Passwords))
	h.requireSameRows()
	h.requireNoServiceAccounts()
	h.ledger.verify(h.admin, events["event scheduler"] == "ON", 1)
}

// prepare checks the source with the service's defaults, and applies the remedies. A second check
// must find no further obstacle.
func (h hostedMigration) prepare() {
	out, _ := h.to.Run(h.ctx, h.importArgs("--check", "-o", "json")...) // fails because of the findings
	var report importer.Report
	_, text, _ := strings.Cut(out, "{")
	fixture.NoError(h.t, json.NewDecoder(strings.NewReader("{"+text)).Decode(&report))
	advice := map[string]string{"service": string(report.Service)}
	for _, f := range report.Findings {
		advice[f.Name] = f.Do
	}
	for name, want := range hostedAdvice[h.service.Name] {
		if !strings.Contains(advice[name], want) {
			h.t.Errorf("%s: the check says %q, want %q", name, advice[name], want)
		}
	}
	for _, name := range report.Blockers(acceptedFindings) {
		h.follow(name, advice[name])
	}
	h.mustRun(h.to.Run(h.ctx, h.importArgs("--check")...))
}

var (
	advisedParameter = regexp.MustCompile(`set (?:the server parameter |the database flag )?(\w+) to (\w+)`)
	advisedCall      = regexp.MustCompile(`CALL mysql\.rds_set_configuration\(.*\)`)
)

// follow applies the remedy of a finding.
func (h hostedMigration) follow(name, advice string) {
	switch parameter, call := advisedParameter.FindStringSubmatch(advice), advisedCall.FindString(advice); {
	case name == "no_binlog":
		fixture.NoError(h.t, h.service.EnableBinaryLog(h.ctx))
	case call != "":
		mustExec(h.t, h.from.db, call)
	case parameter != nil:
		fixture.NoError(h.t, h.service.SetParameter(h.ctx, parameter[1], parameter[2]))
	default:
		h.t.Fatalf("%s: the service does not allow the remedy %q", name, advice)
	}
}

var namedWriters = regexp.MustCompile(`will not write: --accept ([^;]+)`)

// cutOver follows the manual: it lets 'import finish --wait' compare the rows, and then stops the
// writes as the command asks. The administrator does not write, and is accepted.
func (h hostedMigration) cutOver() {
	defer h.ledger.hurry()()
	args := []string{"import", "finish", "--accept", hostedmysql.Admin + "@%"}
	refusal := h.refusedUntilWritesStop(args)
	began := time.Now()
	c := h.background(append(args, "--wait")...)
	h.await(c, func() bool { return h.settledStatus().Compared.Done.After(began) }, time.Millisecond)
	h.ledger.awaitWrite(h.from.addr)
	h.follow("read_only", refusal)
	if named := namedWriters.FindStringSubmatch(refusal); named != nil {
		h.stopWriters(strings.Split(named[1], ","), c)
	}
	<-c.done
	h.mustRun(c.out, c.err)
	h.t.Log(c.out)
}

// refusedUntilWritesStop runs the cut-over on the writable source, and returns its refusal.
func (h hostedMigration) refusedUntilWritesStop(args []string) string {
	_, err := h.to.Run(h.ctx, args...)
	if err != nil && strings.Contains(err.Error(), importer.ComputedColumnHint) {
		h.makeOrdinary(err.Error())
		_, err = h.to.Run(h.ctx, args...)
	}
	if err == nil || !strings.Contains(lastError(err), "still accepts writes") {
		h.t.Fatalf("the cut-over from a writable source returns %v", err)
	}
	return lastError(err)
}

// stopWriters stops the named accounts and events. The application's session outlives the lock of
// its account, and the cut-over must wait for it.
func (h hostedMigration) stopWriters(names []string, finish *command) {
	fixture.NoError(h.t, h.service.SetParameter(h.ctx, "event_scheduler", "OFF"))
	var users []string
	for _, name := range names {
		if user, host, isAccount := strings.Cut(name, "@"); isAccount {
			mustExec(h.t, h.from.db, fmt.Sprintf("ALTER USER `%s`@`%s` ACCOUNT LOCK", user, host))
			users = append(users, user)
		}
	}
	_, err := h.to.Run(h.ctx, "import", "finish", "--accept", hostedmysql.Admin+"@%")
	if err == nil || !strings.Contains(err.Error(), "ledger@% (locked, but has session") || !finish.running() {
		h.t.Fatalf("while a locked account still writes, the cut-over returns %v", err)
	}
	h.ledger.awaitWrite(h.from.addr)
	sessions, err := table.Strings(h.ctx, h.from.db, "SELECT id, user FROM information_schema.processlist WHERE command <> 'Connect' AND host <> 'localhost'")
	fixture.NoError(h.t, err)
	for _, s := range sessions {
		if slices.Contains(users, s[1]) {
			_, _ = h.from.db.ExecContext(h.ctx, fmt.Sprintf(h.service.Kill, s[0])) // the session may have ended
		}
	}
}

func (h hostedMigration) requireSameRows() {
	options := h.inventoryOptions(ledgerTable, ticksTable, statements.Schema+".happened") // clients and events still write to these
	want, err := inventory.Take(h.ctx, h.from.own, options, inventory.Definitions, inventory.Rows)
	fixture.NoError(h.t, err)
	got, err := inventory.Take(h.ctx, h.admin, options, inventory.Definitions, inventory.Rows)
	fixture.NoError(h.t, err)
	fixture.NoError(h.t, differences(want, got))
	h.t.Logf("%d facts are equal", len(want))
}

// requireNoServiceAccounts checks that of the service's accounts, only its role was imported.
func (h hostedMigration) requireNoServiceAccounts() {
	users, err := table.Values[string](h.ctx, h.admin, "SELECT user FROM mysql.user WHERE user REGEXP '^(rds|cloud|azure)'")
	fixture.NoError(h.t, err)
	if users = slices.DeleteFunc(users, func(user string) bool { return user == h.service.Role }); len(users) > 0 {
		h.t.Errorf("the service's accounts %v were imported", users)
	}
}
