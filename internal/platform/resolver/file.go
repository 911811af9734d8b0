package resolver

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// FileName is the file in the data directory that holds the remembered addresses.
	FileName   = "addresses.json"
	fileFormat = 1
	// unusedLifetime is how long a name is kept after its last use, which bounds the file.
	unusedLifetime = time.Hour
	// reviewEvery is the interval at which unused names are dropped, and a failed write is retried.
	reviewEvery = time.Minute
)

// file is the content of FileName; docs/internals/transport.md describes it.
type file struct {
	Format int               `json:"format"`
	Hosts  map[string]record `json:"hosts"`
}

// record is what is remembered of a name. Answer is replaced, never modified.
type record struct {
	Answer  []netip.Addr `json:"answer,omitempty"` // the result of the last successful lookup
	Reached netip.Addr   `json:"reached,omitzero"` // where the host was last authenticated
}

func load(dir string) (map[string]record, error) {
	if dir == "" {
		return nil, nil
	}
	f, found, err := datadir.Load[file](filepath.Join(dir, FileName))
	if found && f.Format != fileFormat {
		return nil, fmt.Errorf("read %s: unknown format %d", FileName, f.Format)
	}
	return f.Hosts, err
}

// Run saves the addresses in Options.Dir after each change, until ctx ends.
func (r *Resolver) Run(ctx context.Context) {
	review := time.NewTicker(reviewEvery)
	defer review.Stop()
	var err error
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.changed:
		case <-review.C:
			if dropped := r.dropUnused(); !dropped && err == nil {
				continue
			}
		}
		if err = r.save(); err != nil {
			r.o.Logger.Warn("addresses not saved", telemetry.KeyError, err)
		}
	}
}

func (r *Resolver) dropUnused() (dropped bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for host, n := range r.names {
		if len(n.held) == 0 && time.Since(n.used) > unusedLifetime {
			delete(r.names, host)
			dropped = true
		}
	}
	return dropped
}

func (r *Resolver) save() error {
	f := file{Format: fileFormat, Hosts: map[string]record{}}
	r.mu.Lock()
	for host, n := range r.names {
		if len(n.Answer) > 0 || n.Reached.IsValid() {
			f.Hosts[host] = n.record
		}
	}
	r.mu.Unlock()
	return datadir.Save(filepath.Join(r.o.Dir, FileName), f)
}

// Saved returns addr with the IP address at which the node of a data directory last reached its
// host, or listened on it. It performs no lookup, and is for programs that run beside the node.
func Saved(dir, addr string) (netip.AddrPort, bool) {
	host, port, _ := net.SplitHostPort(addr)
	records, _ := load(dir) // the file is only a cache
	at, err := netip.ParseAddrPort(net.JoinHostPort(records[host].Reached.String(), port))
	return at, err == nil
}

// SavedLocal is like Saved for a listen address. It returns addr itself unless the saved address
// still belongs to this machine.
func SavedLocal(dir, addr string) string {
	if at, ok := Saved(dir, addr); ok && isLocal(at.Addr()) {
		return at.String()
	}
	return addr
}
