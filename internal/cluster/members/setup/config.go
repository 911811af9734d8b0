package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// splitAddress is the listen address that setup configures for a new node's read/write splitting
// port. The default configuration disables that port, so that upgrading an existing node does not
// open a new port.
const splitAddress = ":3305"

// splitObstacle returns the reason why a new node cannot use the given address for its splitting
// port, or "" if the address is usable.
func (o *Options) splitObstacle(address string, members []api.InitMember) string {
	if slices.ContainsFunc(members, func(m api.InitMember) bool { return m.ID == paxos.NodeID(o.ID) && strings.HasSuffix(m.Peer, address) }) {
		return address + " is this node's peer port"
	}
	why, _ := config.PortFault(address)
	return why
}

// nodeConfig returns the commented sample configuration, filled in for this node. The member list
// is nil unless a new cluster is being created. The argument split is the value of listen.split.
func (o *Options) nodeConfig(members []api.InitMember, hardware machine, split string) (string, error) {
	set := map[string]string{
		"node.id": strconv.FormatUint(o.ID, 10), "engine.buffer_pool_size": strconv.Quote(cmp.Or(o.BufferPool, hardware.bufferPool().String())),
		"listen.split": strconv.Quote(split),
	}
	if o.DataDir != "" {
		set["node.data_dir"] = strconv.Quote(o.DataDir)
	}
	if o.Zone != "" {
		set["node.zone"] = strconv.Quote(o.Zone)
	}
	if o.Engine != "" {
		set["engine.basedir"] = strconv.Quote(o.Engine)
	}
	for _, m := range members {
		if m.ID != paxos.NodeID(o.ID) {
			continue
		}
		host, port, err := net.SplitHostPort(m.Peer)
		if err != nil {
			return "", fmt.Errorf("read address of member %d: %w", m.ID, err)
		}
		set["advertise.host"] = strconv.Quote(host)
		if port != DefaultPeerPort {
			set["listen.peer"] = strconv.Quote(":" + port)
		}
	}
	text, err := config.SetKeys(config.Sample, set)
	if err != nil {
		return "", err
	}
	c, err := config.Parse([]byte(text))
	if err != nil {
		return "", err
	}
	if redo := hardware.redoLog(c.Engine.BufferPoolSize); redo > 0 {
		const section = "\n[engine.options]\n"
		text = strings.Replace(text, section, fmt.Sprintf("%sinnodb_redo_log_capacity = \"%dM\"\n", section, redo>>20), 1)
	}
	return text, nil
}

// existingConfig reports whether the configuration file already exists. Setup keeps an existing
// file. It is an error if the file belongs to another node.
func (o *Options) existingConfig() (found bool, err error) {
	c, err := config.Load(o.Join.Config)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil && c.Node.ID != paxos.NodeID(o.ID) {
		err = hint.Usage(fmt.Sprintf("%s is the configuration of node %d, not of node %d", o.Join.Config, c.Node.ID, o.ID),
			"remove it if it is no longer needed, or omit --id")
	}
	return true, err
}

// checkZone returns an error if the configuration file already exists and specifies a different
// zone than --zone. Setup keeps an existing file, so the flag would have no effect.
func (o *Options) checkZone() error {
	if c, err := config.Load(o.Join.Config); err == nil && o.Zone != "" && c.Node.Zone != o.Zone {
		return hint.Usage(fmt.Sprintf("%s already exists, and its node.zone is %q, not %q", o.Join.Config, c.Node.Zone, o.Zone),
			"change node.zone in that file and restart the node, or omit --zone")
	}
	return nil
}

// renumberConfig updates the existing configuration file when a new node replaces a member on the
// same machine. It writes the new node ID into the file, and also the zone if --zone is given. It
// does nothing unless the file belongs to the replaced member. The result is true if the file was
// changed.
func (s *setup) renumberConfig() (bool, error) {
	c, err := config.Load(s.Join.Config)
	if err != nil || s.Join.Replace == 0 || c.Node.ID != paxos.NodeID(s.Join.Replace) {
		return false, nil //nolint:nilerr // existingConfig reports it
	}
	if err := membership.CheckNew(c); err != nil {
		return false, hint.Add(err, "stop the service, and move the data directory away")
	}
	old, err := os.ReadFile(s.Join.Config)
	if err != nil {
		return false, fmt.Errorf("read configuration: %w", err)
	}
	text, err := config.SetKeys(string(old), map[string]string{"node.id": strconv.FormatUint(s.ID, 10)})
	if err != nil {
		return false, hint.Usage("cannot change node.id in "+s.Join.Config, "change it manually, then repeat the command")
	}
	if s.Zone != "" && s.Zone != c.Node.Zone {
		text = withZone(text, s.Zone)
		if _, err := config.Parse([]byte(text)); err != nil {
			return false, fmt.Errorf("change node.zone in %s: %w", s.Join.Config, err)
		}
	}
	if err := os.WriteFile(s.Join.Config, []byte(text), 0o640); err != nil {
		return false, fmt.Errorf("write configuration: %w", err)
	}
	s.printf("configuration  %s, now with node.id %d", s.Join.Config, s.ID)
	return true, nil
}

// withZone sets node.zone in the text of a configuration file. It adds the key if the key is
// missing, as in a file that an earlier PhxSQL release has written.
func withZone(text, zone string) string {
	if changed, err := config.SetKeys(text, map[string]string{"node.zone": strconv.Quote(zone)}); err == nil {
		return changed
	}
	return nodeSection.ReplaceAllLiteralString(text, "[node]\nzone = "+strconv.Quote(zone))
}

var nodeSection = regexp.MustCompile(`(?m)^\[node\]$`)

// localNames returns the host names and addresses that can identify this machine in a member list.
func localNames() map[string]bool {
	names := map[string]bool{}
	if h, err := os.Hostname(); err == nil {
		names[strings.ToLower(h)] = true
		short, _, _ := strings.Cut(h, ".")
		names[strings.ToLower(short)] = true
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return names
	}
	for _, a := range addrs {
		if ip, ok := a.(*net.IPNet); ok && !ip.IP.IsLoopback() {
			names[ip.IP.String()] = true
		}
	}
	return names
}

// findSelfAmong returns the ID of the member whose host is among the given names. It returns 0
// unless exactly one member matches.
func findSelfAmong(members []api.InitMember, names map[string]bool) paxos.NodeID {
	var found paxos.NodeID
	for _, m := range members {
		host, _, err := net.SplitHostPort(m.Peer)
		if err != nil {
			continue
		}
		host = strings.ToLower(host)
		short, _, _ := strings.Cut(host, ".")
		if !names[host] && (net.ParseIP(host) != nil || !names[short]) {
			continue
		}
		if found != 0 {
			return 0
		}
		found = m.ID
	}
	return found
}
