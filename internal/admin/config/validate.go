package config

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/zoneinfo"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// MaxNodeID is the largest valid node ID.
const MaxNodeID paxos.NodeID = 1 << 20

// The limits of consensus.lease. With a lease above the maximum, clients would time out before a
// failover completes.
const (
	MinLease = 100 * time.Millisecond
	MaxLease = time.Minute
	// MinHeartbeatsPerLease is the minimum number of heartbeats per lease.
	MinHeartbeatsPerLease = 3
)

// maxSocketPath is the longest path of a Unix socket on Linux, without the NUL.
const maxSocketPath = 107

var namePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9._-]{0,62}$`)

// checker collects faults. It skips keys that could not be parsed, because those keys already have
// a fault.
type checker struct {
	faults Faults
	bad    map[string]bool
}

func (k *checker) add(ok bool, key, reason, hint string) {
	if ok || k.bad[key] {
		return
	}
	k.faults = append(k.faults, Fault{key, reason, hint})
}

// check validates the configuration's values. The parameter bad lists keys to skip, because they
// already have a fault.
func (c *Config) check(bad map[string]bool) Faults {
	k := &checker{bad: bad}
	c.checkNode(k)
	c.checkBootstrap(k)
	c.checkAddresses(k)
	c.checkEngine(k)
	c.checkConsensus(k)
	c.checkKeyDir(k)
	k.add(c.Cluster.SecretFile != "", "cluster.secret_file", "must not be empty", "create one with 'phxsql secret create'")
	k.between("cluster.certificate_lifetime", c.Cluster.CertificateLifetime, identity.MinCertificateLifetime, identity.MaxCertificateLifetime)
	_, err := c.Proxy.Trusted()
	k.add(err == nil, "proxy.trusted_proxies", fmt.Sprint(err), "use networks, such as \"10.1.0.0/16, 192.0.2.7\"")
	k.add((c.Proxy.TLSCert == "") == (c.Proxy.TLSKey == ""), "proxy.tls_cert",
		"a certificate and its key must be set together", "set both proxy.tls_cert and proxy.tls_key, or neither")
	k.add(c.Copy.ReplayRate >= 1<<10, "copy.replay_rate", fmt.Sprintf("is %v, must be at least 1KiB", c.Copy.ReplayRate), "")
	c.checkShared(k)
	c.Logging.Level = strings.ToLower(c.Logging.Level) // accept upper case, which mysqld and other programs use for log levels
	k.oneOf("logging.level", c.Logging.Level, "debug", "info", "warn", "error")
	k.oneOf("logging.format", c.Logging.Format, "text", "json")
	return k.faults
}

// checkShared validates the keys that can be set cluster-wide.
func (c *Config) checkShared(k *checker) {
	c.checkAudit(k)
	c.checkBackup(k)
	c.ValidatePassword.check(k)
	k.add(c.Engine.BufferPoolSize >= 5<<20, BufferPoolKey, fmt.Sprintf("is %v, must be at least 5MiB", c.Engine.BufferPoolSize), "")
	k.add(c.Engine.MaxConnections >= 10 && c.Engine.MaxConnections <= 100000, MaxConnectionsKey,
		fmt.Sprintf("is %d, must be between 10 and 100000", c.Engine.MaxConnections), "")
	k.add(c.Engine.TimeZone == "" || zoneinfo.Known(c.Engine.TimeZone), zoneKey,
		fmt.Sprintf("%q is not a time zone", c.Engine.TimeZone), "use a name such as Europe/Zurich or UTC")
	k.add(c.Copy.Rate >= 1<<20, "copy.rate", fmt.Sprintf("is %v, must be at least 1MiB", c.Copy.Rate), "")
	s := c.Consensus
	k.between("consensus.lease", s.Lease, MinLease, MaxLease)
	if !k.bad["consensus.heartbeat"] {
		k.add(s.Lease >= MinHeartbeatsPerLease*s.Heartbeat, "consensus.lease",
			fmt.Sprintf("is %v, less than three heartbeats of %v", s.Lease, s.Heartbeat), "a lease must survive one lost message")
	}
	c.Log.check(k)
	k.add(c.Proxy.MaxConnections >= 1, "proxy.max_connections", "must be at least 1", "")
	k.between("proxy.refuse_crashing_for", c.Proxy.RefuseCrashingFor, 0, 24*time.Hour)
	k.between("proxy.connect_timeout", c.Proxy.ConnectTimeout, 100*time.Millisecond, time.Hour)
	k.between("proxy.unready_wait", c.Proxy.UnreadyWait, 0, 10*time.Minute)
	k.between("proxy.balancer_wait", c.Proxy.BalancerWait, 0, 10*time.Minute)
	k.between("proxy.drain_wait", c.Proxy.DrainWait, 0, 24*time.Hour)
	k.oneOf(AccountHostsKey, c.Proxy.AccountHosts, HostsEnforce, HostsWarn, HostsIgnore)
	k.add(!c.Proxy.TLSLegacyCiphers || c.option("ssl_cipher") == "", LegacyCiphersKey, "contradicts the option ssl_cipher", "remove one of them")
	_, err := proxy.ParseReads(c.Proxy.Reads)
	k.add(err == nil, "proxy.reads", fmt.Sprint(err), "")
	k.add(c.Replication.MaxReaderDelay == 0 || c.Replication.MaxReaderDelay.D() >= time.Second, "replication.max_reader_delay",
		fmt.Sprintf("is %v, must be at least 1s, or 0s for no limit", c.Replication.MaxReaderDelay), "")
	k.add(c.Flow.MaxLag == 0 || (c.Flow.MaxLag.D() >= 2*time.Second && c.Flow.MaxLag.D() <= 10*time.Minute), "flow.max_lag",
		fmt.Sprintf("is %v, must be between 2s and 10m, or 0s for no limit", c.Flow.MaxLag), "")
	k.add(c.Flow.MaxTransactionRows == 0 || c.Flow.MaxTransactionRows >= minTransactionRows, MaxTransactionRowsKey,
		fmt.Sprintf("is %d, must be at least %d, or 0 for no limit", c.Flow.MaxTransactionRows, minTransactionRows), "")
	_, err = c.Proxy.VirtualAddress()
	k.add(err == nil, VirtualIPKey, fmt.Sprint(err), "use an unused address of the members' network, without a prefix length or a port")
	c.ReadPort.check(k)
	c.checkClientLogs(k)
	c.Switchover.checkPreference(k)
	k.between("switchover.limit", c.Switchover.Limit, time.Second, 10*time.Minute)
	if !k.bad["switchover.limit"] {
		k.between("switchover.drain", c.Switchover.Drain, 0, c.Switchover.Limit.D()/2)
	}
}

func (k *checker) between(key string, d Duration, low, high time.Duration) {
	k.add(d.D() >= low && d.D() <= high, key, fmt.Sprintf("is %v, must be between %v and %v", d, Duration(low), Duration(high)), "")
}

func (k *checker) oneOf(key, v string, all ...string) {
	k.add(slices.Contains(all, v), key, fmt.Sprintf("is %q, must be one of %s", v, strings.Join(all, ", ")), "")
}

func (c *Config) checkNode(k *checker) {
	id := c.Node.ID
	k.add(id != 0 || c.Bootstrap.Members != "", "node.id", "missing", "give each node a unique small integer, such as id = 1")
	k.add(id <= MaxNodeID, "node.id", fmt.Sprintf("is %d, must be at most %d", id, MaxNodeID), "")
	k.add(c.Node.Name == "" || namePattern.MatchString(c.Node.Name), "node.name",
		fmt.Sprintf("is %q, must start with a letter and have at most 63 letters, digits, dots, dashes, underscores", c.Node.Name), "")
	k.zone("node.zone", c.Node.Zone)
	k.add(c.Node.DataDir != "", "node.data_dir", "must not be empty", "")
	k.add(!strings.ContainsAny(c.Node.DataDir, "\"'\\\n\r"), "node.data_dir",
		fmt.Sprintf("is %q, must not contain quotes, backslashes or line breaks", c.Node.DataDir), "")
	for key, path := range map[string]string{
		"node.data_dir": c.Node.DataDir, "node.log_dir": c.Node.LogDir, "cluster.secret_file": c.Cluster.SecretFile, "engine.basedir": c.Engine.Basedir,
		KeyDirKey: c.Encryption.KeyDir,
	} {
		k.add(!strings.Contains("/"+path+"/", "/~/"), key, path+": ~ is not expanded to a home directory", "use the full path")
	}
	c.checkSocketPath(k)
}

func (c *Config) checkSocketPath(k *checker) {
	sock := c.SocketPath()
	k.add(len(sock) <= maxSocketPath, "node.data_dir",
		fmt.Sprintf("makes the path of mysqld's socket %d bytes long, the limit is %d", len(sock), maxSocketPath), "use a shorter path")
}

func (c *Config) checkAddresses(k *checker) {
	var seen []namedAddress
	for _, a := range c.Listen.named("listen.") {
		why := addressFault(a.addr)
		k.add(why == "", a.key, why, "use host:port, or :port for all interfaces")
		if why != "" {
			continue
		}
		for _, b := range seen {
			k.add(!collide(a.addr, b.addr), a.key, fmt.Sprintf("is %q, which conflicts with %s", a.addr, b.key),
				"use a different port for each listener")
		}
		seen = append(seen, a)
	}
	for _, a := range (Addresses{RW: c.Advertise.RW, RO: c.Advertise.RO, Peer: c.Advertise.Peer, Admin: c.Advertise.Admin}).named("advertise.") {
		if a.addr == "" {
			continue
		}
		why := addressFault(a.addr)
		if h, _, _ := splitAddr(a.addr); why == "" && isWildcard(h) {
			why = fmt.Sprintf("is %q, which other nodes cannot connect to", a.addr)
		}
		k.add(why == "", a.key, why, "use the host:port at which other nodes reach this one")
	}
	h := c.Advertise.Host
	k.add(!strings.ContainsAny(h, " /") && (!strings.Contains(h, ":") || net.ParseIP(h) != nil), "advertise.host",
		fmt.Sprintf("%q is not a host", h), "use a host name or an IP address without a port")
}

type namedAddress struct{ key, addr string }

func (a Addresses) named(prefix string) []namedAddress {
	all := []namedAddress{{prefix + "rw", a.RW}, {prefix + "ro", a.RO}, {prefix + "peer", a.Peer}, {prefix + "admin", a.Admin}}
	if a.Split != "" {
		all = append(all, namedAddress{prefix + "split", a.Split})
	}
	return all
}

// collide reports whether two listen addresses conflict, so that one machine cannot listen on both.
func collide(a, b string) bool {
	ha, pa, _ := splitAddr(a)
	hb, pb, _ := splitAddr(b)
	return pa == pb && pa != "0" && (ha == hb || isWildcard(ha) || isWildcard(hb))
}

func addressFault(a string) string {
	host, port, ok := splitAddr(a)
	if !ok || strings.ContainsAny(host, " /") {
		return fmt.Sprintf("%q is not an address", a)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return fmt.Sprintf("%q has no port between 0 and 65535", a)
	}
	return ""
}

func (c *Config) checkConsensus(k *checker) {
	s := c.Consensus
	k.between("consensus.heartbeat", s.Heartbeat, 10*time.Millisecond, 10*time.Second)
	k.add(s.ClockError >= 0 && s.ClockError <= 0.1, "consensus.clock_error",
		fmt.Sprintf("is %v, must be between 0 and 0.1", s.ClockError), "0.01 is one percent")
	k.between("health.stall_limit", c.Health.StallLimit, time.Second, time.Minute)
	k.add(c.Health.MinFree >= 0 && c.Health.MinFree <= 1<<40, "health.min_free", fmt.Sprintf("is %v, must be between 0 and 1TiB", c.Health.MinFree), "")
	k.add(c.Health.MinFreeMemory >= 0 && c.Health.MinFreeMemory <= 1<<40, "health.min_free_memory",
		fmt.Sprintf("is %v, must be between 0 and 1TiB", c.Health.MinFreeMemory), "")
}

func (c *Config) checkAudit(k *checker) {
	k.between("audit.interval", c.Audit.Interval, time.Second, 365*24*time.Hour)
	k.between("audit.max_interval", c.Audit.MaxInterval, 0, 365*24*time.Hour)
	for key, rate := range map[string]int{"audit.rate": c.Audit.Rate, "audit.prove_rate": c.Audit.VerifyRate, "audit.max_rate": c.Audit.MaxRate} {
		k.add(rate >= 100 && rate <= 10_000_000, key, fmt.Sprintf("is %d, must be between 100 and 10000000", rate), "")
	}
}

func (c *Config) checkEngine(k *checker) {
	e := c.Engine
	for name, v := range e.Options {
		key := "engine.options." + name
		why, hint := optionFault(name, v)
		k.add(why == "", key, why, hint)
	}
}

// optionFault returns the reason why a mysqld option must not be set, or "" if the option is
// allowed. Some options are reserved because safety depends on them; package mysqld lists those
// options.
func optionFault(name, value string) (why, remedy string) {
	if key, ok := dedicatedKeys[name]; ok {
		return "has a dedicated configuration key", "set " + key
	}
	if err := mysqld.CheckOption(name, value); err != nil {
		return hint.Cut(strings.TrimPrefix(err.Error(), "set option "+name+": "))
	}
	return "", ""
}

// dedicatedKeys maps mysqld options to the configuration keys that set them.
var dedicatedKeys = map[string]string{
	"basedir":                        "engine.basedir",
	"innodb_buffer_pool_size":        "engine.buffer_pool_size",
	"performance_schema":             "engine.performance_schema",
	"max_connections":                "engine.max_connections",
	"sync_binlog":                    "engine.strict_flush",
	"innodb_flush_log_at_trx_commit": "engine.strict_flush",
}
