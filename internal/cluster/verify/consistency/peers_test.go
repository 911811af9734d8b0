package consistency

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

// loopback delivers calls to the caller's own handlers, with the size limit of the real transport.
type loopback struct {
	peers.Transport
	handlers map[string]transport.CallHandler
}

func (l loopback) Handle(method string, h transport.CallHandler) { l.handlers[method] = h }

func (l loopback) Call(ctx context.Context, _ paxos.NodeID, method string, payload []byte) ([]byte, error) {
	answer, err := l.handlers[method](ctx, 1, payload)
	if max(len(payload), len(answer)) > transport.MaxCall {
		return nil, errors.New("the message is too large")
	}
	return answer, err
}

type threeMembers struct{ Membership }

func (threeMembers) Members() paxos.Members {
	return paxos.Members{List: []paxos.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
}

func loopbackChecker(t *testing.T) *Checker {
	p := peers.New(peers.Options{Self: 1, Transport: loopback{handlers: map[string]transport.CallHandler{}}})
	return New(t.Context(), Options{
		Self: 1, Peers: p, Membership: threeMembers{}, State: func() State { return State{} }, Checkpoint: filepath.Join(t.TempDir(), "audit.json"),
	})
}

// A large table without a key is repaired even though its row checksums do not fit into one
// message.
func TestRepairFetchesRowChecksumsInSeveralMessages(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	conn, master := loggingServer(t)
	tablegen.Exec(t, conn, "CREATE TABLE one.t WITH RECURSIVE n AS (SELECT 0 i UNION ALL SELECT i + 1 FROM n WHERE i < 629) "+
		"SELECT a.i * 630 + b.i n FROM n a, n b",
		"CREATE TABLE two.t SELECT * FROM one.t", "UPDATE two.t SET n = -1 LIMIT 1")
	a := loopbackChecker(t)
	local := a.rounds.register(t.Context(), request{ID: "round"})
	local.begin()
	local.source.open(&reader{Session: master}, []Chunk{{Table: Table{"one", "t"}, Checksum: table.LatestChecksum}})
	close(local.done)
	round := &Round{ID: local.id, Master: 2, Chunks: []Chunk{{Table: Table{"two", "t"}, Checksum: table.LatestChecksum}}}
	res, err := Repair(t.Context(), conn, round.Chunks, remote{a, round}, time.Now().Add(time.Hour), unguarded)
	if err != nil || res.Repaired[0] != (Repaired{Rows: 1}) {
		t.Errorf("got %+v, %v", res.Repaired, err)
	}
}
