package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/bootstrap"
	"github.com/phxsql/phxsql/internal/mysql/clientaddr"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// MinSpace is the free disk space, in bytes, that a node needs besides its data and log.limit.
const MinSpace = 2 << 30

// CheckError means that 'phxsql config check' has failed, and that its output is already printed.
type CheckError struct{ ExitCode int }

func (e *CheckError) Error() string {
	return fmt.Sprintf("configuration check: exit status %d", e.ExitCode)
}

// checkMachine fails if the service user could not run the node on this machine, and warns about
// conditions that cause problems later.
func (s *setup) checkMachine(ctx context.Context) error {
	c, err := config.Load(s.Join.Config)
	if err != nil {
		return err
	}
	out, err := s.asUser(ctx, "config", "check", s.Join.Config).CombinedOutput()
	if err != nil {
		var exit *exec.ExitError
		if !errors.As(err, &exit) {
			return fmt.Errorf("check configuration: %w", err)
		}
		_, _ = s.Err.Write(out) // the output includes the command's own hints
		return &CheckError{exit.ExitCode()}
	}
	s.checkSpace(cmp.Or(c.Node.LogDir, c.Node.DataDir), c.Log.Limit)
	for _, f := range c.KeyVolumeWarnings() {
		s.warn("%s: %s", f.Reason, f.Hint)
	}
	s.checkAddresses(ctx, &c)
	s.checkClock()
	s.checkNames(ctx)
	s.checkServices(ctx)
	return nil
}

func (s *setup) checkSpace(dir string, logLimit config.Size) {
	free := measureMachine(dir).freeDisk
	if logLimit == 0 && free < MinSpace {
		s.warn("%s has only %v free", dir, free>>20<<20)
	} else if free < logLimit+MinSpace {
		s.warn("%s has only %v free: the log alone can use %v (log.limit)", dir, free>>20<<20, logLimit)
	}
}

// checkAddresses warns if mysqld will not see the addresses of clients. Package deploy has its own check.
func (s *setup) checkAddresses(ctx context.Context, c *config.Config) {
	if s.Quiet || s.isMember || s.Join.Role == "witness" || c.Proxy.AccountHosts == config.HostsIgnore {
		return
	}
	if err := clientaddr.Probe(ctx); err != nil {
		s.warn("this machine cannot pass client addresses to mysqld (%v): in a new cluster, clients on other machines can use only "+
			"accounts for the host '%%'; see the setting %s", err, config.AccountHostsKey)
	}
}

// checkClock warns if the kernel reports that the clock is not synchronized.
func (s *setup) checkClock() {
	if proc.ClockUnsynchronized() {
		s.warn("the clock is not synchronized: install chrony or systemd-timesyncd; nodes whose clocks differ by a day cannot connect")
	}
}

// lookupTimeout limits the resolution of the members' host names.
const lookupTimeout = 5 * time.Second

func (s *setup) checkNames(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, m := range s.members {
		host := bootstrap.HostOf(m.Peer)
		if _, err := net.DefaultResolver.LookupHost(ctx, host); err != nil {
			s.warn("member %d: the name %s does not resolve on this machine", m.ID, host)
		}
	}
}

// checkServices warns about other MySQL services that could occupy the node's ports at the next
// boot.
func (s *setup) checkServices(ctx context.Context) {
	for _, name := range OtherServers(ctx) {
		s.warn("the service %s starts at boot and may use the node's ports: systemctl disable --now %s", name, name)
	}
}

// OtherServers returns the names of the MySQL and MariaDB services that start at boot.
func OtherServers(ctx context.Context) (names []string) {
	for _, name := range []string{"mysql", "mysqld", "mariadb"} {
		out, err := exec.CommandContext(ctx, "systemctl", "is-enabled", name).Output()
		if err == nil && string(bytes.TrimSpace(out)) == "enabled" {
			names = append(names, name)
		}
	}
	return names
}
