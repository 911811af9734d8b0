package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/resolver"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// recordWait limits the lookup on a machine that has kept its name, or has no record yet. A later start repeats it.
	recordWait = 200 * time.Millisecond
	// verifyWait limits the lookup on a machine with another name. It outlasts one dead name server.
	verifyWait = 8 * time.Second
)

// NeedsConfirmation reports whether a starting node must wait until another member has reached it at its address.
// A node that listens on a loopback address shares its machine with all members.
func NeedsConfirmation(ms paxos.Members, listener net.Addr) bool {
	tcp, ok := listener.(*net.TCPAddr)
	return len(ms.List) > 1 && ok && !tcp.IP.IsLoopback()
}

// CheckMachine refuses a cloned machine, which advertises the original's address because its
// configuration is a copy too. A node without a cluster may be cloned.
//
// A machine with the recorded name can also be the member itself, ahead of an update of DNS. If its host is a
// name, and it cannot form a quorum alone, it may start, and the other members decide; see NeedsConfirmation.
func (b Binding) CheckMachine(ctx context.Context, ms paxos.Members, machine string) error {
	othersDecide := b.Machine == machine && ms.Quorum() > 1 && net.ParseIP(hostOf(b.Peer)) == nil
	if ms.Cluster == "" || othersDecide {
		return nil
	}
	if err := b.CheckOwnership(ctx, machine); err != nil {
		return hint.Add(err, fmt.Sprintf("set advertise.host to this machine's name; then run 'phxsql fork --cluster %s' for a copy, "+
			"or 'phxsql member move --former-host %s' if the member has moved here", ms.Cluster, hostOf(b.Peer)))
	}
	return nil
}

// CheckOwnership fails if the recorded machine owned the address, but this one does not. A machine with the
// recorded name does not need a name server to pass.
func (b Binding) CheckOwnership(ctx context.Context, machine string) error {
	switch b.Machine {
	case "":
	case machine:
		if err := b.checkLocal(ctx, recordWait); errors.Is(err, resolver.ErrNotLocal) {
			return fmt.Errorf("belongs to the machine at %s, but %w", b.Peer, err)
		}
	default:
		if err := b.checkLocal(ctx, verifyWait); err != nil {
			return fmt.Errorf("belongs to the machine %s, but this is %s: %w", b.Machine, machine, err)
		}
	}
	return nil
}

// BindMachine checks the machine, and records it if it owns the address. Behind NAT, none does.
func (b Binding) BindMachine(ctx context.Context, dir string, ms paxos.Members, machine string) error {
	if err := b.CheckMachine(ctx, ms, machine); err != nil {
		return fmt.Errorf("open data directory %s: it %w", dir, err)
	}
	verified := ms.Cluster != "" && b.Machine != "" // by CheckMachine
	if b.Machine != machine && !verified && b.checkLocal(ctx, recordWait) != nil {
		machine = ""
	}
	if b.Machine == machine {
		return nil
	}
	b.Machine = machine
	return b.Write(dir)
}

func (b Binding) checkLocal(ctx context.Context, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return resolver.CheckLocal(ctx, hostOf(b.Peer))
}
