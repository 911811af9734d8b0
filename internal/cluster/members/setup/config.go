package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/datadir"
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

// configHeader begins the configuration file of a new node.
const configHeader = `# Configuration of this PhxSQL node. Keys that are absent have their default;
# 'phxsql config sample' shows and explains all keys.

[node]

[engine]

# Additional mysqld options, as in the [mysqld] section of an option file.
[engine.options]
`

// chosen returns the keys that the options specify.
func (o *Options) chosen() config.Values {
	set := config.Values{}
	maps.Copy(set, o.Values)
	for key, value := range map[string]string{
		"node.id": strconv.FormatUint(o.ID, 10), "node.data_dir": o.DataDir, "node.zone": o.Zone,
		"engine.basedir": o.Engine, "engine.buffer_pool_size": o.BufferPool,
	} {
		if value != "" {
			set.Put(key, value)
		}
	}
	return set
}

// NewConfig returns the configuration that setup would write for a new node, if the splitting port
// is free.
func (o *Options) NewConfig() (config.Config, error) {
	text, err := o.nodeConfig(nil, o.measure(), splitAddress)
	if err != nil {
		return config.Config{}, err
	}
	return config.Parse([]byte(text))
}

// measure measures the machine, and the disk of the chosen data directory.
func (o *Options) measure() machine {
	text, _ := config.SetKeys(configHeader, o.chosen()) // nodeConfig reports the errors
	c, _ := config.Parse([]byte(text))
	return measureMachine(cmp.Or(c.Node.DataDir, config.Default().Node.DataDir))
}

// nodeConfig returns the configuration file of a new node. It has only the keys that the options
// specify, and those that depend on the machine. The member list is nil unless a new cluster is
// being created. The argument split is the value of listen.split.
func (o *Options) nodeConfig(members []api.InitMember, hardware machine, split string) (string, error) {
	set := o.addresses(members)
	set.Put("engine.buffer_pool_size", hardware.bufferPool().String())
	set.Put("listen.split", split)
	maps.Copy(set, o.chosen())
	text, err := config.SetKeys(configHeader, set)
	if err != nil {
		return "", err
	}
	c, err := config.Parse([]byte(text))
	if err != nil {
		return "", err
	}
	const redoKey = "engine.options.innodb_redo_log_capacity"
	if redo := hardware.redoLog(c.Engine.BufferPoolSize); redo > 0 && set[redoKey] == "" {
		set.Put(redoKey, fmt.Sprintf("%dM", redo>>20))
	}
	return config.SetKeys(configHeader, set)
}

// addresses returns the keys for the node's name and its address in the member list. A node that
// joins a cluster is named after the machine.
func (o *Options) addresses(members []api.InitMember) config.Values {
	set := config.Values{}
	own, _ := os.Hostname() // without a name, the node is named after its ID
	var others []string
	for _, m := range members {
		host, port, _ := net.SplitHostPort(m.Peer) // ParseMembers has checked it
		if m.ID != paxos.NodeID(o.ID) {
			others = append(others, host)
			continue
		}
		own = host
		set.Put("advertise.host", host)
		if port != DefaultPeerPort {
			set.Put("listen.peer", ":"+port)
		}
	}
	if name := config.HostName(own, others); name != "" && !slices.Contains(others, own) {
		set.Put("node.name", name)
	}
	return set
}

func (s *setup) writeConfig(context.Context) error {
	c, err := config.Load(s.Join.Config)
	if err == nil {
		return s.updateConfig(c)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	split := splitAddress
	if why := s.splitObstacle(split, s.members); why != "" && s.Values["listen.split"] == "" {
		split = ""
		s.warn("the read/write splitting port is off, because %s; to use it, set listen.split in %s", why, s.Join.Config)
	}
	text, err := s.nodeConfig(s.members, s.measure(), split)
	if err != nil {
		return err
	}
	if err := s.WriteFile(s.Join.Config, []byte(text), 0o640); err != nil {
		return err
	}
	s.printf("configuration  %s", s.Join.Config)
	return nil
}

// updateConfig applies the options to an existing configuration file, and keeps its other lines. It
// refuses to change the file of a node that belongs to a cluster.
func (s *setup) updateConfig(c config.Config) error {
	path := s.Join.Config
	if c.Node.ID != paxos.NodeID(s.ID) && c.Node.ID != paxos.NodeID(s.Join.Replace) && !s.Renumber {
		return hint.Usage(fmt.Sprintf("%s is the configuration of node %d, not of node %d", path, c.Node.ID, s.ID),
			"remove it if it is no longer needed, or omit --id")
	}
	old, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read configuration: %w", err)
	}
	changes, err := changesTo(string(old), s.chosen())
	if err != nil {
		return fmt.Errorf("change %s: %w", path, err)
	}
	if len(changes) == 0 {
		s.printf("configuration  %s, unchanged", path)
		return nil
	}
	keys := strings.Join(slices.Sorted(maps.Keys(changes)), ", ")
	blank, err := datadir.Blank(c.Node.DataDir)
	switch {
	case err != nil:
		return err
	case !blank && changes["node.id"] != "":
		return hint.Add(fmt.Errorf("%s contains the log of node %d", c.Node.DataDir, c.Node.ID), "stop the service, and move the data directory away")
	case !blank:
		return hint.Usage(fmt.Sprintf("the node already belongs to a cluster, and %s has another value for %s", path, keys),
			"change that file and restart the node, or omit the option")
	}
	text, err := config.SetKeys(string(old), changes)
	if err != nil {
		return fmt.Errorf("change %s: %w", path, err)
	}
	if err := s.WriteFile(path, []byte(text), 0o640); err != nil {
		return err
	}
	s.printf("configuration  %s, with a new value for %s", path, keys)
	return nil
}

// changesTo returns the values that would change the meaning of a configuration file.
func changesTo(text string, set config.Values) (config.Values, error) {
	before, err := config.Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	changes := config.Values{}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		if text, err = config.SetKeys(text, config.Values{key: set[key]}); err != nil {
			return nil, err
		}
		after, _ := config.Parse([]byte(text)) // a key can be valid only together with a later one
		if !reflect.DeepEqual(before, after) {
			changes[key] = set[key]
		}
		before = after
	}
	_, err = config.Parse([]byte(text))
	return changes, err
}
