package quorumloss

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// askLimit is how long another member may take to show that it is there.
const askLimit = 3 * time.Second

// Other is another member, as it looks from this machine.
type Other struct {
	ID   paxos.NodeID `json:"id"`
	Addr string       `json:"addr"`
	// Up: something accepts connections at its address. Whatever that is, nobody can say that
	// the member is gone.
	Up bool `json:"up"`
	// Blind: this machine could not ask, so silence says nothing.
	Blind bool `json:"blind,omitempty"`
	// Reason is why nothing was reached.
	Reason string `json:"reason,omitempty"`
}

// FindOthers looks which other members are up.
func (s *Survivor) FindOthers(ctx context.Context) {
	others := s.others()
	s.Others = make([]Other, len(others))
	var wg sync.WaitGroup
	for i, m := range others {
		wg.Go(func() { s.Others[i] = Probe(ctx, m) })
	}
	wg.Wait()
}

// Probe looks whether something accepts connections at the address of a member.
func Probe(ctx context.Context, m paxos.Member) Other {
	c, err := (&net.Dialer{Timeout: askLimit}).DialContext(ctx, "tcp", m.Addr)
	if err != nil {
		return Other{ID: m.ID, Addr: m.Addr, Blind: blind(err), Reason: reason(err)}
	}
	_ = c.Close()
	return Other{ID: m.ID, Addr: m.Addr, Up: true}
}

// blind reports whether an error is about this machine or its network, not about the other one.
func blind(err error) bool {
	if dns := new(net.DNSError); errors.As(err, &dns) {
		return !dns.IsNotFound
	}
	for _, own := range []error{unix.ENETUNREACH, unix.ENETDOWN, unix.EACCES, unix.EPERM, unix.EADDRNOTAVAIL, unix.EMFILE, context.Canceled} {
		if errors.Is(err, own) {
			return true
		}
	}
	return false
}

// reason is an error without the address that stands beside it.
func reason(err error) string {
	if op := new(net.OpError); errors.As(err, &op) {
		err = op.Err
	}
	return err.Error()
}

// refuseOthers says why the other members must be taken for alive.
func refuseOthers(others []Other) error {
	for _, o := range others {
		if o.Up {
			return hint.Add(fmt.Errorf("member %d is up: %s accepts connections", o.ID, o.Addr),
				"if that makes a majority, start this node too: no data is lost; otherwise stop that member, and compare its log")
		}
	}
	for _, o := range others {
		if o.Blind {
			return hint.Add(fmt.Errorf("this machine cannot query member %d at %s: %s", o.ID, o.Addr, o.Reason),
				"repair this machine's network or name resolution first: the other members may still be serving")
		}
	}
	return nil
}
