package proxy

import (
	"net"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestIdleTransactionFromUnreachableMemberIsRolledBack(t *testing.T) {
	master, f := fakeMaster(t, nil)
	follower := startNode(t, testOptions("/nowhere"))
	follower.SetRoute(Remote(master.rw))
	type pair struct{ client, server net.Conn }
	query := func(p pair, status uint16) {
		t.Helper()
		write(t, p.client, command(wire.ComQuery, "DO 1"))
		readPacket(t, p.server)
		write(t, p.server, okPacket(1, status))
		if _, got := readPacket(t, p.client); got[0] != wire.MarkOK {
			t.Fatalf("got %q", got)
		}
	}
	open := func(addr string, status uint16) (p pair) {
		t.Helper()
		p.client, p.server = f.logIn(t, addr)
		query(p, status)
		return p
	}
	const inTransaction = wire.StatusInTransaction
	abandoned := open(follower.rw, inTransaction)
	active := open(follower.rw, inTransaction)
	direct := open(master.rw, inTransaction)
	committed := open(follower.rw, 0)
	beginning := open(follower.rw, 0)
	slow := open(follower.rw, wire.StatusAutocommit)
	for _, p := range []pair{beginning, slow} {
		write(t, p.client, command(wire.ComQuery, "DO SLEEP(100)"))
		readPacket(t, p.server)
	}
	holder := open(follower.rw, wire.StatusAutocommit)
	write(t, holder.client, command(wire.ComQuery, "DO GET_LOCK('job', 0)"))
	readPacket(t, holder.server)
	write(t, holder.server, okPacket(1, wire.StatusAutocommit))
	readPacket(t, holder.client)

	finder := master.Abandoned()
	sweep := func(lost bool) { finder.Sweep(func(uint64) bool { return lost }) }
	for _, lost := range []bool{false, false, true, false, true} {
		sweep(lost)
	}
	query(abandoned, inTransaction)
	query(active, inTransaction)
	sweep(true)
	readEnd(t, beginning.server)
	readEnd(t, holder.server)
	query(active, inTransaction)
	sweep(true)
	readEnd(t, abandoned.server)
	for _, p := range []pair{active, committed, direct} {
		query(p, inTransaction)
	}
	write(t, slow.server, okPacket(1, wire.StatusAutocommit))
	if _, got := readPacket(t, slow.client); got[0] != wire.MarkOK {
		t.Errorf("got %q", got)
	}
}

// With autocommit off, a failed statement can begin a transaction and keep its locks, although no status flag says so.
func TestAbandonedTransactionThatBeganWithErrorIsRolledBack(t *testing.T) {
	master, f := fakeMaster(t, nil)
	follower := startNode(t, testOptions("/nowhere"))
	follower.SetRoute(Remote(master.rw))
	duplicate := wire.AppendError(nil, 1, wire.Error{Code: 1062, State: "23000", Message: "Duplicate entry"})
	for _, status := range []uint16{0, wire.StatusAutocommit} {
		client, server := f.logIn(t, follower.rw)
		query := func(response []byte) {
			write(t, client, command(wire.ComQuery, "DO 1"))
			readPacket(t, server)
			write(t, server, response)
			readPacket(t, client)
		}
		query(okPacket(1, status))
		query(duplicate)
		finder := master.Abandoned()
		for range 2 {
			finder.Sweep(func(uint64) bool { return true })
		}
		if status == wire.StatusAutocommit {
			query(okPacket(1, status))
		} else {
			readEnd(t, server)
		}
	}
}
