package proxy

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/changes"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// witness observes the commands of one client.
type witness struct {
	requested bool
	response  []byte
	ends      chan witnessed
}

type witnessed struct {
	commandEnd
	bytes []byte
}

func (w *witness) packets(b []byte) { w.response = append(w.response, b...) }

// witnesses has a *witness for the address of each observed client.
var witnesses sync.Map

func witnessOf(s *session) *witness {
	if s.role != roleClient {
		return nil
	}
	w, _ := witnesses.Load(addrPort(s.socket.RemoteAddr()))
	found, _ := w.(*witness)
	return found
}

// addWitnessToPipeline must be called before any proxy runs.
func addWitnessToPipeline() {
	stagesOf[roleClient] = slices.Concat([]stage{{on: ofClient, run: func(d *dispatcher) result {
		if w := witnessOf(d.s); w != nil && !w.requested {
			w.requested = true
			d.requestPackets(w)
		}
		return next()
	}}}, trackedStages)
	observers = append(observers, observer{on: finalCauses, ended: func(s *session, e commandEnd) {
		if w := witnessOf(s); w != nil {
			w.ends <- witnessed{e, w.response}
			w.response, w.requested = nil, false
		}
	}})
}

// sameData is the Cluster of proxies that share one server.
type sameData struct{ follower *string }

func (c sameData) Readers() (uint64, []Follower) {
	return 1, []Follower{{ID: 3, Addr: *c.follower}}
}
func (sameData) CatchUp(context.Context) (uint64, error)         { return 1, nil }
func (sameData) HasApplied(uint64) (uint64, bool)                { return 1, true }
func (sameData) Confirm(context.Context, uint64) (uint64, error) { return 1, nil }
func (sameData) Confirmed(uint64) (uint64, bool)                 { return 1, true }
func (sameData) ReadIndex(context.Context) (uint64, error)       { return 1, nil }
func (sameData) Observe(context.Context, uint64) error           { return nil }

// readResponse returns the bytes of the response to a command.
func readResponse(t *testing.T, conn net.Conn, command []byte) (response []byte) {
	c := protocol.NewConversation(testCaps, 0, false)
	for c.Begin(command, nil, nil); c.Pending(); {
		seq, payload := readPacket(t, conn)
		packet := wire.AppendPacket(nil, seq, payload)
		response = append(response, packet...)
		if _, _, err := c.FromServer(packet); err != nil {
			t.Fatal(err)
		}
	}
	return response
}

func TestObserverSeesEachCommandEndOnceWithTheClientsBytes(t *testing.T) {
	var follower string
	outcomes := new(fakeOutcomes)
	n := startNodes(t, func(o *Options) {
		o.Outcomes = outcomes
		o.Split = SplitOptions{Cluster: sameData{&follower}, Changes: changes.New(nil, nil), Catalog: o.Programs.(state.Catalog)}
	})
	follower = n.all[2].ro
	n.all[2].SetLocal(true, "")
	own, ln := n.all[1], listen(t, "tcp", "127.0.0.1:0")
	go own.ServeSplit(ln)
	c := &testClient{tb: t, conn: dial(t, ln.Addr().String())}
	w := &witness{ends: make(chan witnessed, 10)}
	witnesses.Store(addrPort(c.conn.LocalAddr()), w)
	defer witnesses.Clear()
	c.logIn("sha2", "sha2")
	run := func(code byte, text string, meanwhile func()) commandEnd {
		t.Helper()
		write(t, c.conn, command(code, text))
		if meanwhile != nil {
			(&failoverFixture{realServer: n.realServer}).awaitRunning(t, text)
			meanwhile()
		}
		response := readResponse(t, c.conn, command(code, text))
		seen := <-w.ends
		if !bytes.Equal(seen.bytes, response) {
			t.Fatalf("%s: the observer got %.200q, and the client %.200q", text, seen.bytes, response)
		}
		return seen.commandEnd
	}
	expect := func(e commandEnd, cause endCauses, code uint16) {
		t.Helper()
		if e.cause != cause || e.response.Code != code {
			t.Errorf("got %+v, want cause %d and code %d", e, cause, code)
		}
	}
	testenv.Eventually(t, "a query on the follower", func() bool {
		e := run(wire.ComQuery, "SELECT v FROM k WHERE id = 1", nil)
		return e.cause == proxyResponded && e.response.RowsSent == 1
	})
	expect(run(wire.ComQuery, "SELECT REPEAT('x', 500000), CONNECTION_ID()", nil), serverResponded, 0)
	expect(run(wire.ComQuery, "DO absent", nil), serverResponded, 1054)
	expect(run(wire.ComStmtClose, "\x09\x00\x00\x00", nil), needsNoResponse, 0)
	own.SetRules([]limit.Rule{{Name: "r", User: "sha2", Refuse: true}})
	expect(run(wire.ComQuery, "DELETE FROM k WHERE id = 0", nil), proxyResponded, wire.CodeUserLimit)
	own.SetRules(nil)
	n.switchOver(t)
	expect(run(wire.ComQuery, "KILL 4000000000", nil), proxyResponded, wire.CodeNoSuchThread)
	loseMaster := func() { own.Cut("the master is lost") }
	expect(run(wire.ComQuery, "DO SLEEP(4), 'repeated'", loseMaster), serverResponded, 0)
	expect(run(wire.ComQuery, "BEGIN", nil), serverResponded, 0)
	expect(run(wire.ComQuery, "SAVEPOINT s", nil), serverResponded, 0)
	expect(run(wire.ComQuery, "DO SLEEP(9), (SELECT 'rolled back' FROM k LIMIT 1)", loseMaster), proxyResponded, state.RolledBack.Code)
	expect(run(wire.ComQuery, "DO SLEEP(9), 'ended'", func() { own.Close() }), sessionEnded, 0)
	if len(w.ends) > 0 {
		t.Errorf("a command has ended twice: %+v", <-w.ends)
	}
}
