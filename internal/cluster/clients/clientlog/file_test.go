package clientlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/harness/keytest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/panics"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

func testFile(t *testing.T, node paxos.NodeID) *file {
	return newFile(filepath.Join(t.TempDir(), "test.log"), nil, node, slog.New(slog.DiscardHandler))
}

// drain writes what is queued, as a node does when it stops.
func drain(f *file) {
	closed := make(chan struct{})
	close(closed)
	f.run(closed)
}

func put(f *file, records ...api.ClientRecord) {
	f.enqueue(0, func() []api.ClientRecord { return records })
	drain(f)
}

// readAll merges files. A nil file stands for a member that is down.
func readAll(t *testing.T, q api.ClientLogQuery, files ...*file) (records []api.ClientRecord, gaps []string) {
	t.Helper()
	m := merger{ask: func(ctx context.Context, nodes []paxos.NodeID, req request) (replies []peers.Reply[page]) {
		for _, node := range nodes {
			reply := peers.Reply[page]{Node: node, Err: errors.New("down")}
			if f := files[node-1]; f != nil {
				reply.Value, reply.Err = f.readPage(ctx, req)
			}
			replies = append(replies, reply)
		}
		return replies
	}}
	for i := range files {
		m.nodes = append(m.nodes, paxos.NodeID(i+1))
	}
	err := m.read(t.Context(), request{Query: q}, func(r api.ClientRecord) error {
		if r.Event == api.RecordIncomplete {
			gaps = append(gaps, r.Reason)
		} else {
			records = append(records, r)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return records, gaps
}

// If clients connect faster than lines can be written, lines are dropped without blocking, and the file
// records how many. Client-supplied text cannot break the line format.
func TestLinesAreDroppedUnderOverload(t *testing.T) {
	f := testFile(t, 1)
	l := &Logs{files: map[Name]*file{Connections: f}, describe: describer{memberAt: func(string) paxos.NodeID { return 2 }}}
	e := proxy.ConnectionEvent{
		Kind: proxy.LoginRefused, At: time.Now(), Client: netip.MustParseAddrPort("10.1.2.3:50412"),
		Port: "rw", User: "a\n\xff\"" + strings.Repeat("x", 1000), TLS: true,
		Server: "db1:3306", Connection: 4711, Lasted: time.Second, Code: 1045, Reason: "Access denied",
	}
	l.OnConnection(e)
	if len(f.queue) != 0 {
		t.Fatal("a disabled log has queued an event")
	}
	l.logsConnections.Store(true)
	for range maxQueued + 7 {
		l.OnConnection(e)
	}
	drain(f)
	records, gaps := readAll(t, api.ClientLogQuery{}, f)
	if len(records) != maxQueued || !slices.Equal(gaps, []string{"member 1: dropped records: 7"}) {
		t.Fatalf("%d records, %q", len(records), gaps)
	}
	if r := records[0]; r.Event != "refused" || r.Client != "10.1.2.3:50412" || r.Session != "2:4711" || !*r.TLS || r.Code != 1045 ||
		!strings.HasPrefix(r.User, "a\n?\"xx") || len(r.User) > maxFieldBytes {
		t.Errorf("%+v", r)
	}
}

// Each query returns what a filter on a sorted list of all records returns, across pages and rotated files.
func TestMergeMatchesModel(t *testing.T) {
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	files := []*file{testFile(t, 1), testFile(t, 2), nil}
	start := time.Now().Add(-time.Hour).Truncate(time.Second)
	var all []api.ClientRecord
	for i := range 1500 {
		all = append(all, api.ClientRecord{
			Time: start.Add(time.Duration(i) * time.Second), Node: paxos.NodeID(1 + random.IntN(2)), Event: api.RecordQuery,
			User: fmt.Sprint("u", random.IntN(3)), Seconds: float64(random.IntN(5)), Normalized: strings.Repeat("\x01", random.IntN(1200)),
		})
	}
	for _, f := range files[:2] {
		f.setBudget(5 << 20)
		put(f, slices.DeleteFunc(slices.Clone(all), func(r api.ClientRecord) bool { return r.Node != f.node })...)
	}
	for range 12 {
		q := api.ClientLogQuery{
			From: all[random.IntN(400)].Time, To: all[1100+random.IntN(400)].Time, User: []string{"", "u1"}[random.IntN(2)],
			MinTime: time.Duration(random.IntN(2)) * time.Second, Limit: random.IntN(2) * random.IntN(api.MaxClientRecords),
		}
		want := slices.DeleteFunc(slices.Clone(all), func(r api.ClientRecord) bool {
			return r.Time.Before(q.From) || r.Time.After(q.To) || (q.User != "" && r.User != q.User) || r.Seconds < q.MinTime.Seconds()
		})
		if q.Limit > 0 {
			want = want[max(0, len(want)-q.Limit):]
		}
		got, gaps := readAll(t, q, files...)
		same := slices.EqualFunc(got, want, func(a, b api.ClientRecord) bool { return a.Time.Equal(b.Time) && string(a.Statement) == b.Normalized })
		if !same || !slices.Equal(gaps, []string{"member 3: its log cannot be read: down"}) {
			t.Fatalf("%+v: %d records, want %d; %q", q, len(got), len(want), gaps)
		}
	}
}

func TestFilesStayWithinBudget(t *testing.T) {
	f := testFile(t, 1)
	start := time.Now().Add(-time.Minute)
	record := api.ClientRecord{Event: api.RecordDDL, Statement: rowdata.Value(strings.Repeat("x", 10_000))}
	for _, budget := range []int64{8 << 20, 2 << 20} {
		f.setBudget(budget)
		for _, n := range []int{1, 1000} {
			var records []api.ClientRecord
			for range n {
				record.Time = time.Now()
				records = append(records, record)
			}
			put(f, records...)
			var size int64
			for _, path := range telemetry.Paths(f.path) {
				if info, err := os.Stat(path); err == nil {
					size += info.Size()
				}
			}
			if size > budget || (n > 1 && size < budget/2) {
				t.Errorf("%d bytes for a budget of %d", size, budget)
			}
		}
	}
	if _, gaps := readAll(t, api.ClientLogQuery{From: start, User: "nobody"}, f); len(gaps) != 1 || !strings.Contains(gaps[0], "no longer kept") {
		t.Errorf("%q", gaps)
	}
}

// Records that a failed disk or a crash has cost are reported, and later records are not affected.
func TestLossesAreReported(t *testing.T) {
	f := testFile(t, 1)
	record := api.ClientRecord{Time: time.Now(), Event: api.RecordDDL}
	if err := os.Mkdir(f.path, 0o700); err != nil {
		t.Fatal(err)
	}
	put(f, record, record)
	if notices := (&Logs{files: map[Name]*file{Access: f}}).Notices(); len(notices) != 1 {
		t.Errorf("%v", notices)
	}
	if err := errors.Join(os.Remove(f.path), os.WriteFile(f.path, []byte(`{"time":"20`), 0o600)); err != nil {
		t.Fatal(err)
	}
	put(f, record)
	records, gaps := readAll(t, api.ClientLogQuery{}, f)
	if len(records) != 1 || !slices.Equal(gaps, []string{"member 1: damaged lines: 1", "member 1: dropped records: 2"}) {
		t.Errorf("%v, %q", records, gaps)
	}
}

func TestPanicCostsOnlyItsRecord(t *testing.T) {
	f := testFile(t, 1)
	f.enqueue(0, func() []api.ClientRecord { panic(panics.Planted{}) })
	put(f, api.ClientRecord{Time: time.Now(), Event: api.RecordDDL})
	if records, gaps := readAll(t, api.ClientLogQuery{}, f); len(records) != 1 || !slices.Equal(gaps, []string{"member 1: dropped records: 1"}) {
		t.Errorf("%v, %q", records, gaps)
	}
}

func TestEncryptedRecordsAreSearchedWithPlainOnes(t *testing.T) {
	f := testFile(t, 1)
	put(f, api.ClientRecord{Time: time.Now(), Statement: "DO 'earlier value'"})
	f.keys = keytest.Open(t, t.TempDir())
	put(f, api.ClientRecord{Time: time.Now(), Statement: "DO 'secret value'"})
	if stored, err := os.ReadFile(f.path); err != nil || strings.Contains(string(stored), "secret") {
		t.Errorf("the file contains %s, %v", stored, err)
	}
	for limit, want := range []int{2, 1} {
		if records, gaps := readAll(t, api.ClientLogQuery{Search: "value", Limit: limit}, f); len(records) != want || len(gaps) > 0 {
			t.Errorf("limit %d: %v, %v", limit, records, gaps)
		}
	}
}
