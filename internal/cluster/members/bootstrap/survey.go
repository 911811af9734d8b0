package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
)

const (
	surveyEvery = 250 * time.Millisecond
	// surveyTimeout is how long a host may take to respond. After that it counts as unreachable.
	surveyTimeout = 1500 * time.Millisecond
)

// survey asks the hosts in self.Hosts and self.Known for their state, and returns the responses by
// host name. For this node's own host, it uses self. The error describes the hosts that did not
// respond.
func survey(ctx context.Context, c *api.Client, cfg *config.Config, self api.Discovery) (reports, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var known []string
	if self.ID != 0 {
		known = self.Known
	}
	hosts := union(self.Hosts, self.Known)
	got, errs := make([]api.Discovery, len(hosts)), make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, h := range hosts {
		if h == self.Host {
			got[i] = self
			continue
		}
		wg.Go(func() {
			got[i], errs[i] = api.Discover.Call(ctx, c.At(onHost(h, cfg.Listen.Admin)), api.DiscoveryQuery{Known: known})
		})
	}
	wg.Wait()
	rs := reports{}
	for i, h := range hosts {
		// An outdated address can lead to a different node. Its connection is dropped, because later
		// surveys would otherwise reuse it, and never look up the name again.
		switch {
		case isResponse(errs[i]):
			c.Close()
		case errs[i] != nil:
		case got[i].Host != h:
			c.Close()
			errs[i] = fmt.Errorf("ask %s: %s responds", h, got[i].Host)
		default:
			rs[h] = got[i]
		}
	}
	return rs, errors.Join(errs...)
}

// isResponse reports whether an error is a node's response, rather than a failure to reach the node.
func isResponse(err error) bool {
	named, ok := errors.AsType[*api.Error](err)
	return ok && named.Status != 0
}

// onHost combines another host's name with the port of one of this node's listen addresses. All
// members use the same ports.
func onHost(host, listen string) string {
	_, port, _ := net.SplitHostPort(listen) // the address was validated when the configuration was loaded
	return net.JoinHostPort(host, port)
}

// HostOf returns the host of an address.
func HostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // the address was validated when it was configured, or when its member was admitted
	return host
}
