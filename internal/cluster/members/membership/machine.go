package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/resolver"
)

const (
	// recordWait limits the lookup that precedes the record of a machine. A later start repeats it.
	recordWait = 200 * time.Millisecond
	// verifyWait limits the lookup on a machine with another name. It outlasts one dead name server.
	verifyWait = 8 * time.Second
)

// CheckMachine refuses a cloned machine, which advertises the original's address because its
// configuration is a copy too. Such a machine has another name than the recorded one, and does not
// own the address. A node without a cluster may be cloned.
func (b Binding) CheckMachine(ctx context.Context, cluster, machine string) error {
	if cluster == "" || !b.IsOtherMachine(machine) {
		return nil
	}
	if err := b.checkOwner(ctx, verifyWait); err != nil {
		return hint.Add(fmt.Errorf("belongs to the machine %s, but this is %s: %w", b.Machine, machine, err),
			fmt.Sprintf("set advertise.host to this machine's name; then run 'phxsql fork --cluster %s' for a copy, "+
				"or 'phxsql member move --former-host %s' if the member has moved here", cluster, hostOf(b.Peer)))
	}
	return nil
}

// IsOtherMachine reports whether a machine with another name is recorded.
func (b Binding) IsOtherMachine(machine string) bool { return b.Machine != "" && b.Machine != machine }

// BindMachine checks the machine, and records it if it owns the address. Behind NAT, none does.
func (b Binding) BindMachine(ctx context.Context, dir, cluster, machine string) error {
	if err := b.CheckMachine(ctx, cluster, machine); err != nil {
		return fmt.Errorf("open data directory %s: it %w", dir, err)
	}
	verified := cluster != "" && b.IsOtherMachine(machine) // by CheckMachine
	if b.Machine != machine && !verified && b.checkOwner(ctx, recordWait) != nil {
		machine = ""
	}
	if b.Machine == machine {
		return nil
	}
	b.Machine = machine
	return b.Write(dir)
}

func (b Binding) checkOwner(ctx context.Context, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return resolver.CheckLocal(ctx, hostOf(b.Peer))
}
