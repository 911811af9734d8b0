package textdiff

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/harness/inventory"
	"github.com/phxsql/phxsql/internal/lab/drill"
)

// foreignAccount has a name that only the encodings of Unicode can express. Its password is
// Runner.Password.
const foreignAccount = "ü中я한"

// catchUpTimeout limits each wait for the members.
const catchUpTimeout = 2 * time.Minute

// Runner runs scripts on a cluster and on a stock server.
type Runner struct {
	// Cluster and Stock return a new connection pool for an account.
	Cluster, Stock func(user string) *sql.DB
	// User and Password belong to an account of both, which has all privileges.
	User, Password string
	// Members are connections to the servers of the cluster. The master is first.
	Members []*sql.DB
	// Tally counts the outcomes.
	Tally Tally

	admin *session
	pools []*sql.DB
	stock *sql.DB
}

// Prepare must be called once before Run.
func (r *Runner) Prepare(ctx context.Context) (err error) {
	r.stock = r.Stock(r.User)
	if r.admin, err = r.connect(ctx, &Script{}, r.User); err != nil {
		return err
	}
	r.pools = nil // the session outlives each Run
	return r.admin.must(ctx, "CREATE USER '"+foreignAccount+"' IDENTIFIED BY '"+r.Password+"'", "GRANT ALL ON *.* TO '"+foreignAccount+"' WITH GRANT OPTION")
}

func (r *Runner) connect(ctx context.Context, script *Script, user string) (s *session, err error) {
	cluster, stock := r.Cluster(user), r.Stock(user)
	r.pools = append(r.pools, cluster, stock)
	s = &session{Script: script, account: r.User}
	if s.cluster, err = cluster.Conn(ctx); err != nil {
		return nil, err
	}
	s.stock, err = stock.Conn(ctx)
	return s, err
}

// must sends statements that have to succeed.
func (s *session) must(ctx context.Context, statements ...string) error {
	for _, text := range statements {
		if answer, err := s.both(ctx, text, false); answer != nil || err != nil {
			return fmt.Errorf("%v: %q: %w", s.Script, text, errors.Join(answer, err))
		}
	}
	return nil
}

// begin connects a script, and creates its schema.
func (r *Runner) begin(ctx context.Context, script *Script) (s *session, err error) {
	user := r.User
	if script.foreign {
		user = foreignAccount
	}
	if s, err = r.connect(ctx, script, user); err != nil {
		return nil, err
	}
	if s.author, err = r.connect(ctx, script, r.User); err != nil {
		return nil, err
	}
	setup := []string{
		"SET NAMES " + script.charset, "SET " + script.setting,
		script.expand("CREATE DATABASE IF NOT EXISTS `{schema}`"), script.expand("USE `{schema}`"),
	}
	return s, errors.Join(s.must(ctx, setup...), s.author.must(ctx, setup...))
}

// Run runs scripts side by side, compares the servers after each phase, and drops the scripts'
// objects.
func (r *Runner) Run(ctx context.Context, scripts []*Script) error {
	var sessions []*session
	defer func() { r.disconnect(sessions) }()
	for _, script := range scripts {
		s, err := r.begin(ctx, script)
		if err != nil {
			return err
		}
		sessions = append(sessions, s)
	}
	for phase := range phases {
		var errs []error
		for _, s := range sessions {
			errs = append(errs, r.runPhase(ctx, s, phase))
		}
		if err := errors.Join(append(errs, r.compare(ctx))...); err != nil {
			return fmt.Errorf("phase %d: %w\nthe scripts: %v", phase, err, scripts)
		}
	}
	return r.DropAll(ctx)
}

func (r *Runner) disconnect(sessions []*session) {
	for _, s := range sessions {
		for _, conn := range []*sql.Conn{s.cluster, s.stock, s.author.cluster, s.author.stock} {
			conn.Close()
		}
	}
	for _, pool := range r.pools {
		pool.Close()
	}
	r.pools = nil
}

func (r *Runner) runPhase(ctx context.Context, s *session, phase int) error {
	for _, run := range s.runs {
		for _, statement := range run.phases[phase] {
			way := run.delivery
			template, always := strings.CutPrefix(statement, "!")
			if always {
				way = direct
			}
			answer, err := s.send(ctx, s.expand(strings.ReplaceAll(template, "{user}", r.User)), way)
			if err != nil {
				return fmt.Errorf("send %s: %w", way, err)
			}
			r.Tally.count(template, answer)
		}
	}
	return nil
}

// salted matches the password hashes, which differ between the cluster and the stock server.
var salted = regexp.MustCompile(`(?s)\$A\$.*?[./0-9A-Za-z]{43}(" |"}|", | password_expired)`)

// compare requires that the members have equal definitions, which equal those of the stock server.
func (r *Runner) compare(ctx context.Context) error {
	if err := r.catchUp(ctx); err != nil {
		return err
	}
	var all []inventory.Inventory
	for _, db := range append(slices.Clone(r.Members), r.stock) {
		facts, err := definitions(ctx, db)
		if err != nil {
			return err
		}
		all = append(all, facts)
	}
	var differences []string
	master, stock := all[0], all[len(r.Members)]
	for i, follower := range all[1:len(r.Members)] {
		for _, d := range inventory.Diff(master, follower) {
			differences = append(differences, fmt.Sprintf("follower %d: %s", i+1, d))
		}
	}
	for _, d := range inventory.Diff(withoutHashes(stock), withoutHashes(master)) {
		differences = append(differences, "the master, compared with the stock server: "+d)
	}
	r.Tally.facts += len(master)
	if len(differences) > 0 {
		return errors.New(strings.Join(differences, "\n"))
	}
	return nil
}

func withoutHashes(facts inventory.Inventory) inventory.Inventory {
	facts = maps.Clone(facts)
	for name, value := range facts {
		if strings.HasPrefix(name, "user ") {
			facts[name] = salted.ReplaceAllString(value, "hash$1")
		}
	}
	return facts
}

// catchUp waits until the events that are due have expired, and the followers have applied
// everything.
func (r *Runner) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	var stopped error
	err := drill.Eventually(ctx, func() error {
		for _, db := range []*sql.DB{r.Members[0], r.stock} {
			due, err := query(ctx, db, "SELECT event_name FROM information_schema.events WHERE execute_at < '2036-01-01'")
			if err != nil || len(due.rows) > 0 {
				return errors.Join(err, fmt.Errorf("the events %q have not expired", due.rows))
			}
		}
		executed, err := query(ctx, r.Members[0], "SELECT @@gtid_executed")
		if err != nil {
			return err
		}
		for _, db := range r.Members[1:] {
			state, err := query(ctx, db, "SELECT GTID_SUBSET('"+executed.rows[0][0]+"', @@gtid_executed), "+
				"(SELECT MAX(last_error_message) FROM performance_schema.replication_applier_status_by_worker)")
			switch {
			case err != nil:
				return err
			case state.rows[0][1] != "":
				stopped = fmt.Errorf("a follower has stopped: %q", state.rows[0][1])
				return nil
			case state.rows[0][0] != "1":
				return errors.New("a follower lags")
			}
		}
		return nil
	})
	return errors.Join(stopped, err)
}

// DropAll drops the schemas and accounts of the scripts, so that later comparisons stay small.
func (r *Runner) DropAll(ctx context.Context) error {
	schemas, err := query(ctx, r.stock, "SELECT schema_name FROM information_schema.schemata WHERE schema_name LIKE '"+prefix+"%'")
	if err != nil {
		return err
	}
	var statements []string
	for _, row := range schemas.rows {
		statements = append(statements, "DROP DATABASE "+quoteName(row[0]))
	}
	users, err := query(ctx, r.stock, "SELECT user FROM mysql.user WHERE user LIKE '"+prefix+"%'")
	for _, row := range users.rows {
		statements = append(statements, "DROP USER "+quoteName(row[0]))
	}
	return errors.Join(err, r.admin.must(ctx, statements...))
}
