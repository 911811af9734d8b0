package continuity

import (
	"database/sql"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/exception"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/replaydiff"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	roundCount   = flag.Int("schedules-faults", 0, "number of changes of master of TestSchedulesDrill")
	roundSize    = flag.Int("schedules-batch", 50, "number of schedules of orderly clients that share a change of master")
	reactingSize = flag.Int("schedules-reacting", 32, "number of further schedules, whose clients ignore or catch errors, retry, or hold a mutex")
	cancelSize   = flag.Int("schedules-cancellations", 24, "number of further schedules, with a client that times out or is killed")
	roundKinds   = flag.String("schedules-kinds", allFaults, "comma-separated faults, which take turns")
	onlySchedule = flag.Int("schedules-only", -1, "run only the schedule with this number in each round; see firstReacting")
	replayOn     = flag.Bool("schedules-replay", true, "the value of proxy.replay_transactions")
	setGlobals   = flag.Bool("schedules-globals", true, "change global defaults after the logins of every fourth round")
	viaWitness   = flag.Bool("schedules-witness", true, "add a witness, which gets a third of the followers' clients")
	clockError   = flag.Duration("schedules-clock-error", 0, "how far a stored time may lie outside the execution of its statement")
	reportLimit  = flag.Int("schedules-reports", 5, "number of schedules that are printed in full for each kind of difference")
)

// The schedules of a round are numbered from 0, firstReacting and firstCancellation. Each of these series has its own
// random numbers, so the size of one does not change the schedules of another.
const (
	firstReacting     = 1000
	firstCancellation = 2000
)

// allFaults names the faults that schedules support.
const allFaults = "kill-mysqld,kill-node,switchover"

// sampleRounds is the length of TestSchedulesMatchStockServer.
const sampleRounds = 3

// minContinued is the percentage of transactions with writes that must continue. It is far below the usual share,
// because an overloaded machine can miss a whole recovery phase.
const minContinued = 10

// TestSchedulesMatchStockServer is a sample of the drill, with one fault of each kind.
func TestSchedulesMatchStockServer(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	startOracle(t, drill.Options{}, *roundKinds).require(sampleRounds)
}

// TestSchedulesDrill changes the master under generated schedules of rival sessions, and compares them with a stock server.
func TestSchedulesDrill(t *testing.T) {
	if *roundCount == 0 {
		testenv.RunBy(t, "drill NAME=schedules")
	}
	startOracle(t, drill.Options{}, *roundKinds).require(*roundCount)
}

// oracle is a cluster and the stock server that it is compared with.
type oracle struct {
	*run
	kinds     []string
	witness   *drill.Node // nil with -schedules-witness=false
	reference *replaydiff.Reference
	defaults  replaydiff.Defaults // the cluster's current ones

	tally      *replaydiff.Tally
	exceptions exception.Tally
	reasons    replaydiff.Counts // for rollbacks, from the nodes' metrics
}

func startOracle(t *testing.T, opt drill.Options, kinds string) *oracle {
	opt.MaxConnections = 100 + 8*(*roundSize+*reactingSize+*cancelSize)
	o := &oracle{run: startRun(t, opt), kinds: strings.Split(kinds, ","), tally: replaydiff.NewTally(), reasons: replaydiff.Counts{}}
	o.reference = startReference(t)
	if *viaWitness {
		o.witness = o.addWitness()
	}
	if !*replayOn {
		fixture.MustRun(t, t.Context(), o.Cluster, "config", "set", "proxy.replay_transactions", "false")
	}
	return o
}

// startReference starts the stock server. It needs a binary log, without which an UPDATE that changes no value can
// still create a row version that its snapshot sees.
func startReference(t *testing.T) *replaydiff.Reference {
	args := []string{
		"--innodb-flush-log-at-trx-commit=0", "--innodb-doublewrite=OFF", "--innodb-log-writer-threads=OFF",
		"--performance-schema=ON", "--performance-schema-instrument=%=OFF", "--performance-schema-instrument=wait/lock/metadata/sql/mdl=ON",
	}
	if mysqld.NeedsNativeForeignKeys(fixture.Engine.Version) {
		args = append(args, "--"+mysqld.NativeForeignKeysOption+"=ON")
	}
	stock := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: fixture.Engine}, Args: args})
	stock.DB.SetMaxIdleConns(2 * workers)
	return &replaydiff.Reference{Server: stock.DB, Connect: func(c replaydiff.Client, schema string) (*sql.DB, error) {
		cfg := mysql.NewConfig()
		cfg.User, cfg.DBName = "root", schema
		cfg.Net, cfg.Addr = "unix", stock.Socket
		c.Configure(cfg)
		connector, err := mysql.NewConnector(cfg)
		if err != nil {
			return nil, err
		}
		return sql.OpenDB(connector), nil
	}}
}

// require plays rounds, and fails the test for each violation.
func (o *oracle) require(rounds int) {
	defer func() { o.t.Logf("%v\nreasons for rollbacks: %v", o.tally, o.reasons) }()
	printed := map[replaydiff.Class]int{}
	began := time.Now()
	for i := 0; i < rounds && time.Since(began) < *timeLimit; i++ {
		for _, v := range o.playRound(i) {
			printed[v.Class]++
			if printed[v.Class] > *reportLimit {
				v.Report, _, _ = strings.Cut(v.Report, "\n")
			}
			o.t.Logf("%s: %s", v.Class, v.Report)
			if v.Class.Wrong() {
				o.t.Fail()
			}
		}
	}
	o.exceptions.Report(o.t)
	if *onlySchedule >= 0 {
		return
	}
	if w := o.tally.Orderly.Writers; *roundSize > 0 && 100*w.Continued < minContinued*max(1, w.Interrupted) {
		o.t.Errorf("only %v transactions with writes have continued", w)
	}
	if missing := o.tally.Missing(); len(missing) > 0 && *reactingSize > 0 && *cancelSize > 0 {
		o.t.Errorf("there was no client of the kinds %q", missing)
	}
}

// detect plays rounds until a violation's class begins with the given text, and returns the violations of that round.
func (o *oracle) detect(class string, rounds int) (found []string) {
	for i := 0; i < rounds && len(found) == 0; i++ {
		for _, v := range o.playRound(i) {
			if v.Class.Wrong() && strings.HasPrefix(string(v.Class), class) {
				found = append(found, fmt.Sprintf("%s: %s", v.Class, v.Report))
			}
		}
	}
	return found
}
