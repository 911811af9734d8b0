package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/resolver"
)

const (
	// recordWait limits the lookup that precedes the first record of a machine. A later start repeats it.
	recordWait = 200 * time.Millisecond
	// verifyWait limits the lookup on a machine with another name. It outlasts one dead name server.
	verifyWait = 8 * time.Second
)

// BindMachine refuses a cloned machine, which advertises the original's address because its
// configuration is a copy too. Such a machine has another name than the recorded one, and does not
// own the address. Behind NAT, no machine owns the address, so none is recorded or refused.
func (b Binding) BindMachine(ctx context.Context, dir, cluster, machine string) error {
	if b.Machine == machine {
		return nil
	}
	if cluster == "" {
		b.Machine = "" // an empty node may be cloned
	}
	wait := verifyWait
	if b.Machine == "" {
		wait = recordWait
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	err := resolver.CheckLocal(ctx, hostOf(b.Peer))
	if err == nil {
		b.Machine = machine
	}
	if b.Machine == machine || cluster == "" {
		return b.Write(dir)
	}
	if b.Machine == "" {
		return nil
	}
	return hint.Add(fmt.Errorf("open data directory %s: it belongs to the machine %s, but this is %s: %w", dir, b.Machine, machine, err),
		fmt.Sprintf("set advertise.host to this machine's name; then run 'phxsql fork --cluster %s' for a copy, "+
			"or 'phxsql member move --former-host %s' if the member has moved here", cluster, hostOf(b.Peer)))
}
