package readers

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// run is a cluster with a load and its readers.
type run struct {
	*testing.T
	cluster  *drill.Cluster
	rand     *rand.Rand
	load     *load
	stopLoad func()
	readers  []*reader
	rounds   int // of DDL and account changes
	stops    int // of readers by stopSome
}

// startRun starts the load and the readers. The log then already has the transactions of two masters, so that
// a reader's first GTID set has several UUIDs. The snapshots are taken under load.
func startRun(t *testing.T, c *drill.Cluster, tools []tool, seed uint64) *run {
	r := &run{T: t, cluster: c, rand: rand.New(rand.NewPCG(seed, 0)), load: newLoad(t, c, seed)}
	r.load.write(t, r.rand)
	r.command("switchover")
	r.load.write(t, r.rand)
	for _, tool := range tools {
		r.addReader(tool)
	}
	fixture.NoError(t, c.WaitHealthy(fixture.Timeout(t, patience)))
	for _, reader := range r.readers {
		r.setStart(reader)
	}
	r.stopLoad = r.load.start(t)
	for i, reader := range r.readers {
		reader.start(t, c.Nodes[i%len(c.Nodes)], reader.firstPort)
	}
	r.catchUp()
	r.catchUp() // the first mark can be part of a snapshot
	for _, reader := range r.readers {
		if reader.account == reader.recipe.user {
			r.checkListing(reader.recipe)
		}
	}
	return r
}

// addReader builds a tool's program, and creates and registers its account.
func (r *run) addReader(tool tool) {
	reader := &reader{tool: tool, dir: tool.build(r.T)}
	r.createAccount(tool)
	r.readers = append(r.readers, reader)
}

// setStart gives a reader its first position, and its model the rows at that position. Nothing may write meanwhile.
func (r *run) setStart(reader *reader) {
	db := fixture.OpenAs(r.T, r.master().RW, r.cluster.User, r.cluster.Password)
	switch reader.firstStart {
	case withSnapshot:
		reader.model = newModel(nil)
	case atFirstFile:
		first, err := table.FirstRecord(r.Context(), db, "SHOW BINARY LOGS")
		fixture.NoError(r.T, err)
		reader.env = []string{"START_FILE=" + first["log_name"], "START_POSITION=4"}
		reader.model = newModel(nil)
	case atPosition, atGTIDs:
		reader.env = currentPosition(r.T, db, reader.firstStart)
		reader.model = newModel(r.load.tables(r.T))
	}
}

// currentPosition returns the variables that start a program at the end of the log. It runs the queries of Canal's recipe.
func currentPosition(t *testing.T, db *sql.DB, mode startMode) []string {
	status := map[string]string{}
	for _, query := range canalRecipe.statements(t, "SHOW BINARY LOG STATUS") {
		record, err := table.FirstRecord(t.Context(), db, query)
		fixture.NoError(t, err)
		maps.Copy(status, record)
	}
	env := []string{"START_FILE=" + status["file"], "START_POSITION=" + status["position"], "START_TIME=" + status["time_ms"]}
	if mode == atGTIDs {
		env = append(env, "START_GTIDS="+strings.ReplaceAll(status["executed_gtid_set"], "\n", ""))
	}
	return env
}

// inject injects a fault, and waits until the cluster and all readers have recovered.
func (r *run) inject(f fault) {
	r.Log(f.name)
	f.inject(r)
	fixture.AwaitServing(r.T, r.cluster)
	r.catchUp()
}

// changeMaster calls a function that replaces the master. The streams of all nodes but the failed one, if any, must
// continue. It logs the pause of each of their readers.
func (r *run) changeMaster(failed *drill.Node, change func()) {
	survivors := slices.DeleteFunc(r.running(), func(reader *reader) bool { return reader.node == failed })
	old := r.master()
	before := r.sessions()
	change()
	testenv.EventuallyNil(r, "another master", func() error { return r.cluster.MasterBesides(r.Context(), old) })
	mark := r.load.mark(r.T, fixture.OtherNode(r.cluster, old))
	var pauses []string
	for _, reader := range survivors {
		reader.await(r.T, mark)
		pauses = append(pauses, fmt.Sprint(reader.name, " ", reader.recordPause()))
	}
	r.Log("  pauses:", strings.Join(pauses, ", "))
	after := r.sessions()
	for _, reader := range survivors {
		if session := before[reader.account]; session == "" || session != after[reader.account] {
			r.Errorf("the stream of %v has not continued: its session was %q, and is %q", reader, session, after[reader.account])
		}
	}
}

// sessions returns the session of each account that reads the log.
func (r *run) sessions() map[string]string {
	var list api.ReaderList
	out := r.command("reader", "list", "-o", "json", "--addr", r.master().Admin)
	fixture.NoError(r.T, json.Unmarshal([]byte(out), &list))
	sessions := map[string]string{}
	for _, reader := range list.Readers {
		account, _, _ := strings.Cut(reader.Account, "@")
		sessions[account] = reader.Session()
	}
	return sessions
}

// catchUp waits until the running readers have delivered all that has been committed.
func (r *run) catchUp() {
	r.Helper()
	mark := r.load.mark(r.T, r.master())
	for _, reader := range r.running() {
		reader.await(r.T, mark)
	}
}

// verify stops the load, and compares each reader's model with the tables.
func (r *run) verify() {
	r.stopLoad()
	r.catchUp()
	tables := r.load.tables(r.T)
	r.Logf("the tables have %d rows", len(tables))
	for _, reader := range r.readers {
		reader.verify(r.T, tables)
	}
}

func (r *run) running() []*reader {
	return slices.DeleteFunc(slices.Clone(r.readers), func(reader *reader) bool { return !reader.running() })
}

func (r *run) master() *drill.Node {
	return fixture.Master(r.T, r.cluster, fixture.Timeout(r, patience))
}

func (r *run) follower() *drill.Node {
	return fixture.OtherNode(r.cluster, r.master(), r.cluster.Nodes[r.rand.IntN(len(r.cluster.Nodes))])
}

func (r *run) command(args ...string) string {
	r.Helper()
	return fixture.MustRun(r.T, fixture.Timeout(r, 2*patience), r.cluster, args...)
}
