package host

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/hostaddr"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// Needs is what a deployment requires of a host.
type Needs struct {
	Node      *Setup // the node to set up; nil if the host is a member already
	Change    Change // for a new node, only its files and the keys to remove
	Witness   bool
	Series    string     // the MySQL series to try
	Engine    string     // the directory of the MySQL to try, instead of the one that the configuration selects
	Program   string     // the member's program, if that stays at another release
	Package   string     // the file name extension of the package to install, if any
	Size      int64      // the size of the data that the node will receive
	Restoring bool       // the node is restored from backups
	VirtualIP netip.Addr // an address that the host must be able to hold, if valid
	Unused    bool       // no machine may have VirtualIP yet
	Backups   string     // a backup target that the service must be able to use, if not empty
	// SharedVolume is set if the cluster has accepted keys on the volume of the data.
	SharedVolume bool
}

// Verdict is the result of Check.
type Verdict struct {
	Faults []string
	// NoClientAddresses is the reason why a new node cannot pass its clients' addresses to mysqld, if any.
	NoClientAddresses string
	// Unconfined is set if the checks could not use the sandbox of the service.
	Unconfined bool
	// Ports are the ports that the other members need. An address may lack its host.
	Ports []Port
}

// Port is a port that must be reachable.
type Port struct {
	Address string
	// Greeting is what the port sends if Check has opened it. It shows that the address leads to the
	// intended host.
	Greeting string
}

const (
	// minMemory is the memory that a node needs besides its buffer pool.
	minMemory = 384 << 20
	// dialTimeout limits each attempt to reach a port.
	dialTimeout = 5 * time.Second
)

func (v *Verdict) add(err error) {
	if err == nil {
		return
	}
	reason, remedy := hint.Split(err)
	v.fault(reason, remedy)
}

func (v *Verdict) fault(reason, remedy string) {
	v.Faults = append(v.Faults, config.Fault{Reason: reason, Hint: remedy}.String())
}

func (s *server) check(ctx context.Context, n Needs, _ link.Streams) (v Verdict, err error) {
	v.checkVirtualIP(n)
	v.checkTools(n)
	if n.Node == nil && len(n.Change.Values)+len(n.Change.Files) == 0 && n.Backups == "" {
		return v, nil
	}
	t, c, err := s.newTrial(ctx, n)
	if err != nil {
		return v, err
	}
	v.checkMachine(ctx, &t, c)
	if len(v.Faults) == 0 {
		if v, err = asService(ctx, s, t.newService(c), tryNode, t, link.Streams{}); err != nil {
			return v, err
		}
		v.Unconfined = !hasSandbox(ctx)
	}
	if n.Node != nil && len(v.Faults) == 0 {
		s.openPorts(ctx, c, &v)
	}
	return v, nil
}

// checkMachine runs the checks that need root, and leaves the others to the trial.
func (v *Verdict) checkMachine(ctx context.Context, t *trial, c *config.Config) {
	if !t.Witness && t.changes("engine.buffer_pool_size") {
		v.checkMemory(c)
	}
	if filepath.IsAbs(t.Backups) {
		v.checkBackupDirectory(t)
	}
	v.checkFreePorts(t, c)
	v.checkKeyVolume(t, c)
	if t.Node == nil {
		v.checkNewKeyDir(t, c)
		return
	}
	v.checkDisk(c, t.Needs)
	v.checkOtherServers(ctx, c)
	for _, dir := range setup.NodeDirs(c) {
		v.checkDirectory(t, dir)
	}
}

// checkDirectory examines a directory of the node, which root creates or adopts if necessary.
func (v *Verdict) checkDirectory(t *trial, dir string) {
	switch err := unix.Access(datadir.ExistingPart(dir), writable); {
	case err != nil:
		v.fault(fmt.Sprintf("%s is not writable: %v", datadir.ExistingPart(dir), err), "")
	case exists(dir) && !isAdoptable(dir):
		t.Access[dir] |= writable
	default:
		t.Access[datadir.ExistingPart(filepath.Dir(dir))] |= unix.X_OK
	}
}

// values returns the keys that the configuration file will have, apart from those that setup chooses.
func (n Needs) values() (config.Values, error) {
	text, err := n.Change.applyToFile()
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	values, err := config.ValuesOf([]byte(text))
	if err == nil && n.Node != nil {
		maps.Copy(values, n.Node.Values)
	}
	return values, err
}

// config returns the configuration that the node will have.
func (n *Setup) config() (_ config.Config, err error) {
	t := trial{Needs: Needs{Node: n}}
	if t.Values, err = t.values(); err != nil {
		return config.Config{}, err
	}
	return t.config()
}

func (v *Verdict) checkVirtualIP(n Needs) {
	if !n.VirtualIP.IsValid() {
		return
	}
	address, err := hostaddr.Find(n.VirtualIP)
	var other net.HardwareAddr
	if err == nil && n.Unused {
		other, err = address.Probe()
	}
	if err != nil {
		v.add(fmt.Errorf("it cannot hold the virtual IP %v: %w", n.VirtualIP, err))
	} else if other != nil {
		v.fault(fmt.Sprintf("the machine with the MAC address %v already has the virtual IP %v", other, n.VirtualIP), "choose an unused address")
	}
}

func (v *Verdict) checkBackupDirectory(t *trial) {
	switch info, err := os.Stat(t.Backups); {
	case err != nil || !info.IsDir():
		v.fault("the backup target "+t.Backups+" is not a directory", "mount it on all hosts")
	case isAdoptable(t.Backups) && unix.Access(t.Backups, writable) == nil:
		t.Access[t.Backups] |= unix.F_OK
	default:
		t.Access[t.Backups] |= writable
	}
}

// checkFreePorts examines the ports that the host's node does not have already.
func (v *Verdict) checkFreePorts(t *trial, c *config.Config) {
	own := map[string]bool{}
	if old, err := config.Load(config.PackagedFile); err == nil && (t.Node == nil || old.Running()) {
		for _, address := range ListenAddresses(&old) {
			own[portOf(address)] = true
		}
	}
	addresses := ListenAddresses(c)
	if t.Values["listen.split"] == "" {
		delete(addresses, "listen.split") // setup leaves it off if it is in use
	}
	for _, address := range slices.Sorted(maps.Values(addresses)) {
		if why, remedy := config.PortFault(address); why != "" && !own[portOf(address)] {
			v.fault(why, remedy)
		}
	}
}

func (v *Verdict) checkTools(n Needs) {
	for name, needed := range map[string]bool{"useradd": n.Node != nil, "dpkg": n.Package == ".deb", "rpm": n.Package == ".rpm"} {
		if _, err := exec.LookPath(name); err != nil && needed {
			v.fault(name+" is not installed", "")
		}
	}
}

func (v *Verdict) checkMemory(c *config.Config) {
	have, need := proc.Memory(), int64(c.Engine.BufferPoolSize)+minMemory
	if have < need {
		v.fault(fmt.Sprintf("it has %s of memory, but a buffer pool of %v needs %s", display.Size(have), c.Engine.BufferPoolSize, display.Size(need)),
			"choose a smaller one with --buffer-pool")
	}
}

func (v *Verdict) checkDisk(c *config.Config, n Needs) {
	dir := c.Node.DataDir
	if n.Restoring && datadir.Restoring(dir) {
		return // the restore starts again, and checks the space itself
	}
	if n.Restoring && (datadir.HasLog(dir) || exists(filepath.Dir(c.SocketPath()))) {
		v.fault("a node has already run in "+dir, "delete it with --uninstall first")
		return
	}
	if blank, err := datadir.Blank(dir); err != nil || !blank {
		v.fault(dir+" contains the log of a node", "move it away if it is no longer needed, or choose another --data-dir")
		return
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		v.add(datadir.CheckClaim(dir, c.Node.ID, false))
	}
	v.checkSpace(dir, n.Size+setup.MinSpace, "--data-dir")
	if c.Node.LogDir != "" {
		v.checkSpace(c.Node.LogDir, setup.MinSpace, "node.log_dir")
	}
}

// checkSpace requires free space for a directory, which the given option selects.
func (v *Verdict) checkSpace(dir string, need int64, option string) {
	if free := datadir.FreeSpace(dir); free < need {
		v.fault(fmt.Sprintf("%s has %s free, but the node needs %s", dir, display.Size(free), display.Size(need)),
			"choose another disk with "+option)
	}
}

// checkOtherServers finds a stopped MySQL that would take the read-write port at the next boot.
func (v *Verdict) checkOtherServers(ctx context.Context, c *config.Config) {
	if _, port, _ := net.SplitHostPort(c.Listen.RW); port != "3306" {
		return
	}
	for _, name := range setup.OtherServers(ctx) {
		v.fault("the service "+name+" starts at boot, and would take port 3306", "systemctl disable --now "+name)
	}
}

// openPorts listens on the ports between members, unless the service is listening already.
func (s *server) openPorts(ctx context.Context, c *config.Config, v *Verdict) {
	if serviceProperty(ctx, "ActiveState") == "active" {
		for _, address := range []string{c.Listen.Peer, c.Listen.Admin} {
			v.Ports = append(v.Ports, Port{Address: portOf(address)})
		}
		return
	}
	greeting := rand.Text()
	for _, address := range []string{c.Listen.RW, c.Listen.RO, c.Listen.Peer, c.Listen.Admin} {
		l, err := net.Listen("tcp", address)
		if err != nil {
			why, remedy := config.PortFault(address)
			v.fault(why, remedy)
			continue
		}
		s.listeners = append(s.listeners, l)
		v.Ports = append(v.Ports, Port{address, greeting})
		go greet(l, greeting)
	}
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address) // the configuration is valid
	return ":" + port
}

// greet answers each connection with a text, until the listener is closed.
func greet(l net.Listener, text string) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		_, _ = io.WriteString(conn, text) // the other host reports a failure
		_ = conn.Close()
	}
}

func (s *server) endChecks(ctx context.Context) (err error) {
	for _, l := range s.listeners {
		_ = l.Close()
	}
	if s.marker != "" {
		_, err = s.mark(ctx, Marker{Path: s.marker, Remove: true}, link.Streams{})
	}
	err = errors.Join(err, os.RemoveAll(s.scratch))
	s.listeners = nil
	s.marker, s.scratch = "", ""
	return err
}

// reach returns one text for each port. It is empty if the port is reachable.
func reach(ctx context.Context, ports []Port, _ link.Streams) ([]string, error) {
	faults := make([]string, len(ports))
	var dials sync.WaitGroup
	for i, p := range ports {
		dials.Go(func() {
			if err := p.Dial(ctx); err != nil {
				faults[i] = err.Error()
			}
		})
	}
	dials.Wait()
	return faults, nil
}

// Dial returns an error unless this machine reaches the port.
func (p Port) Dial(ctx context.Context) error {
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", p.Address)
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("the name does not resolve")
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(dialTimeout))
	got := make([]byte, len(p.Greeting))
	if _, err := io.ReadFull(conn, got); err != nil || string(got) != p.Greeting {
		return errors.New("the address leads to another machine or program")
	}
	return nil
}
