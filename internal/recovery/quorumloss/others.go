package quorumloss

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/resolver"
	"github.com/phxsql/phxsql/paxos"
)

// probeTimeout limits the attempt to connect to another member.
const probeTimeout = 3 * time.Second

// Other is the result of probing another member from this machine.
type Other struct {
	ID   paxos.NodeID `json:"id"`
	Addr string       `json:"addr"`
	// Up reports that the member's address accepts connections. The listener could be another
	// program, but to be safe the member is treated as running.
	Up bool `json:"up"`
	// Unknown reports that the probe failed because of this machine or its network, so the member's
	// state is unknown.
	Unknown bool `json:"blind,omitempty"`
	// Reason is why the connection failed.
	Reason string `json:"reason,omitempty"`

	unresolved bool // the lookup of the host name has failed
}

// FindOthers probes the other members and stores the results in s.Others.
func (s *Survivor) FindOthers(ctx context.Context) {
	others := s.others()
	s.Others = make([]Other, len(others))
	var wg sync.WaitGroup
	for i, m := range others {
		wg.Go(func() { s.Others[i] = s.probe(ctx, m) })
	}
	wg.Wait()
}

// probe is like Probe, but also tries the member's last known address if its name does not resolve,
// because members keep running without their names.
func (s *Survivor) probe(ctx context.Context, m paxos.Member) Other {
	other := Probe(ctx, m)
	last, known := resolver.Saved(s.cfg.Node.DataDir, m.Addr)
	if !other.unresolved || !known {
		return other
	}
	m.Addr = last.String()
	if at := Probe(ctx, m); at.Up {
		return at
	}
	return other
}

// Probe checks whether a member's address accepts connections.
func Probe(ctx context.Context, m paxos.Member) Other {
	c, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", m.Addr)
	if err != nil {
		_, unresolved := errors.AsType[*net.DNSError](err)
		return Other{ID: m.ID, Addr: m.Addr, Unknown: isLocalFailure(err), Reason: reason(err), unresolved: unresolved}
	}
	_ = c.Close()
	return Other{ID: m.ID, Addr: m.Addr, Up: true}
}

// isLocalFailure reports whether a dial error is caused by this machine or its network rather than
// by the peer.
func isLocalFailure(err error) bool {
	if dns := new(net.DNSError); errors.As(err, &dns) {
		return !dns.IsNotFound
	}
	local := []error{unix.ENETUNREACH, unix.ENETDOWN, unix.EACCES, unix.EPERM, unix.EADDRNOTAVAIL, unix.EMFILE, context.Canceled}
	return slices.ContainsFunc(local, func(target error) bool { return errors.Is(err, target) })
}

// reason returns the text of a dial error without the address, which is reported separately.
func reason(err error) string {
	if op := new(net.OpError); errors.As(err, &op) {
		err = op.Err
	}
	return err.Error()
}

// checkOthersDown returns an error if any other member may still be running.
func checkOthersDown(others []Other) error {
	for _, o := range others {
		if o.Up {
			return hint.Add(fmt.Errorf("member %d is up: %s accepts connections", o.ID, o.Addr),
				"if that makes a majority, start this node too: no data is lost; otherwise stop that member, and compare its log")
		}
	}
	for _, o := range others {
		if o.Unknown {
			return hint.Add(fmt.Errorf("this machine cannot query member %d at %s: %s", o.ID, o.Addr, o.Reason),
				"repair this machine's network or name resolution first: the other members may still be serving")
		}
	}
	return nil
}
