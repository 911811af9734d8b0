package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/textfile"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// Config is the configuration of one node. Fields with the tag scope:"cluster" can also be set
// cluster-wide.
type Config struct {
	Node             Node             `toml:"node"`
	Listen           Addresses        `toml:"listen"`
	Advertise        Advertise        `toml:"advertise"`
	Cluster          Cluster          `toml:"cluster"`
	Bootstrap        Bootstrap        `toml:"bootstrap"`
	Engine           Engine           `toml:"engine"`
	ValidatePassword ValidatePassword `toml:"validate_password"`
	Consensus        Consensus        `toml:"consensus"`
	Health           Health           `toml:"health"`
	Log              Log              `toml:"log"`
	Copy             Copy             `toml:"copy"`
	Flow             Flow             `toml:"flow"`
	Replication      Replication      `toml:"replication"`
	Proxy            Proxy            `toml:"proxy"`
	ReadPort         ReadPort         `toml:"read_port"`
	SlowLog          SlowLog          `toml:"slow_log"`
	AccessLog        AccessLog        `toml:"access_log"`
	Switchover       Switchover       `toml:"switchover"`
	Audit            Audit            `toml:"audit"`
	Backup           Backup           `toml:"backup"`
	Encryption       Encryption       `toml:"encryption"`
	Admin            Admin            `toml:"admin"`
	Logging          Logging          `toml:"logging"`
}

// Backup configures full backups and log archiving to a target outside the cluster.
type Backup struct {
	// Target is a directory that all nodes can access, or s3://BUCKET/FOLDER; empty disables
	// backups.
	Target string `toml:"target" scope:"cluster"`
	// PublicKey is the public key with which backups are encrypted. The value "none" disables
	// encryption.
	PublicKey string `toml:"public_key" scope:"cluster"`
	// Keep is the period for which point-in-time recovery is possible.
	Keep Duration `toml:"keep" scope:"cluster"`
	// KeepDaily, KeepWeekly and KeepMonthly configure long-term retention. They are the numbers of
	// days, weeks and months for which the first full backup of the day, week or month is kept.
	KeepDaily   int `toml:"keep_daily" scope:"cluster"`
	KeepWeekly  int `toml:"keep_weekly" scope:"cluster"`
	KeepMonthly int `toml:"keep_monthly" scope:"cluster"`
	// Time is the time of day at which full backups run, as "HH:MM" or "HH:MM ZONE". Empty means
	// any time.
	Time string `toml:"time" scope:"cluster"`
	// Member is the ID or name of the member that should write the backups. The setting applies
	// only while that member is a follower.
	Member string `toml:"member" scope:"cluster"`
	// StagingDir is the directory for the temporary files of full backups and test restores. Empty
	// means the data directory.
	StagingDir string `toml:"staging_dir"`
	// Interval is the time between two full backups. The log is archived continuously.
	Interval Duration `toml:"interval" scope:"cluster"`
	// LogDelay is how long commits are collected before they are archived as one object.
	LogDelay Duration `toml:"log_delay" scope:"cluster"`
	// Verify is the interval between test restores of the latest backup; 0 disables them.
	Verify Duration `toml:"verify" scope:"cluster"`
	// CredentialsFile is the file that holds the access keys for an object store.
	CredentialsFile string `toml:"credentials_file"`
}

// Audit configures the consistency check, which compares the rows of all members.
type Audit struct {
	Enabled bool `toml:"enabled" scope:"cluster"`
	// Interval is the time between two consistency checks. It is counted from the end of the
	// previous check, or from when the node became the master.
	Interval Duration `toml:"interval" scope:"cluster"`
	// MaxInterval is the limit to which Interval grows if checks take long.
	MaxInterval Duration `toml:"max_interval" scope:"cluster"`
	// Rate is the number of rows per second that each member reads during a check. The rate can
	// rise up to MaxRate.
	Rate int `toml:"rate" scope:"cluster"`
	// VerifyRate is the number of rows per second at which a new or rebuilt member is compared with
	// the master, before that member serves reads. The value configured on the master applies.
	VerifyRate int `toml:"prove_rate" scope:"cluster"`
	// MaxRate is the upper limit, in rows per second, to which Rate and VerifyRate rise
	// automatically. They rise only while commits are not slowed down.
	MaxRate int `toml:"max_rate" scope:"cluster"`
}

// Node holds the node's identity and data directory.
type Node struct {
	// ID is the node's number in the cluster. It has no default.
	ID paxos.NodeID `toml:"id"`
	// Name is the display name. The default is "node" followed by the ID.
	Name string `toml:"name"`
	// Zone names the failure domain of the node, such as a rack or an availability zone.
	Zone string `toml:"zone"`
	// DataDir holds the log, mysqld's data and the node's own secrets.
	DataDir string `toml:"data_dir"`
	// LogDir holds the log instead, if it is set. The log is still opened by its name in DataDir; see
	// datadir.PlaceLog.
	LogDir string `toml:"log_dir"`
}

// Addresses are the node's ports, each host:port.
type Addresses struct {
	RW    string `toml:"rw"`    // MySQL clients; forwards to the master
	RO    string `toml:"ro"`    // MySQL clients; normally forwards to the local mysqld
	Peer  string `toml:"peer"`  // connections from other members
	Admin string `toml:"admin"` // the admin API
	Split string `toml:"split"` // MySQL clients; like RW, but runs queries on followers; empty if the port is off
}

// Advertise holds the addresses at which clients and other members reach the node. They are needed
// only if they differ from the listen addresses.
type Advertise struct {
	// Host is the host name that the node advertises if a listen address has no host, or has a
	// wildcard host. Empty means the machine's host name.
	Host string `toml:"host"`
	// Each of these addresses replaces both the host and the port of a listen address, for use with
	// port forwarding.
	RW    string `toml:"rw"`
	RO    string `toml:"ro"`
	Peer  string `toml:"peer"`
	Admin string `toml:"admin"`
}

// Cluster configures the credentials that all members share.
type Cluster struct {
	// SecretFile holds the secret that proves membership.
	SecretFile string `toml:"secret_file"`
	// CertificateLifetime is the validity period of the certificates that the node issues to
	// itself. Each is renewed after two thirds of that period.
	CertificateLifetime Duration `toml:"certificate_lifetime"`
	// TrustSecret makes the cluster secret alone sufficient to authenticate to the admin API, even
	// after a member has been removed from the cluster.
	TrustSecret bool `toml:"trust_secret"`
}

// Engine configures the node's mysqld.
type Engine struct {
	// Basedir is the directory of a MySQL installation. If it is empty, the node searches PATH, and
	// then the downloaded installations.
	Basedir string `toml:"basedir"`
	// BufferPoolSize is the size of InnoDB's buffer pool.
	BufferPoolSize Size `toml:"buffer_pool_size" scope:"cluster"`
	// PerformanceSchema configures MySQL's Performance Schema. The valid values are "lean" and
	// true (MySQL's defaults).
	PerformanceSchema mysqld.PerformanceSchema `toml:"performance_schema"`
	// MaxConnections limits the sessions of the mysqld.
	MaxConnections int `toml:"max_connections" scope:"cluster"`
	// StrictFlush makes mysqld sync its own files at every commit. It is not needed for durability,
	// which the replicated log provides.
	StrictFlush bool `toml:"strict_flush"`
	// TimeZone is the system time zone of mysqld. The default is the machine's.
	TimeZone string `toml:"time_zone" scope:"cluster"`
	// RunEvents allows the master to run scheduled events. Restoring a backup turns this setting
	// off.
	RunEvents bool `toml:"run_events" scope:"cluster"`
	// MaxLogSize is the size at which mysqld's error, slow and general logs are rotated; 0 is never.
	MaxLogSize Size `toml:"max_log_size"`
	// IgnoreClusterOptions makes mysqld run without the cluster-wide options, except those that affect results.
	IgnoreClusterOptions bool `toml:"ignore_cluster_options"`
	// Options are additional lines of the option file's [mysqld] section. Names are written with
	// underscores. An empty value yields an option without a value.
	Options map[string]string `toml:"options"`
}

// Consensus holds the timing of the consensus protocol. All members must agree on the heartbeat and
// the clock error.
type Consensus struct {
	// Lease is how long a leader may respond to clients after it last heard from a quorum. A
	// failover after a crash takes slightly longer than that.
	Lease Duration `toml:"lease" scope:"cluster"`
	// Heartbeat is how often the leader renews the lease.
	Heartbeat Duration `toml:"heartbeat"`
	// ClockError is the maximum difference between the clock rates of two members, as a fraction.
	ClockError float64 `toml:"clock_error"`
}

// Copy limits the cost of cloning this node's data to other members.
type Copy struct {
	// Rate is the maximum number of bytes per second that this node sends as a clone donor. If
	// cloning increases the master's commit latency, the rate is reduced, to as little as a
	// sixteenth of this value.
	Rate Size `toml:"rate" scope:"cluster"`
	// ReplayRate helps a new member to decide whether cloning is faster than replaying the
	// replicated log. It is the assumed replay speed in bytes per second, and is used until the
	// real speed has been measured.
	ReplayRate Size `toml:"replay_rate"`
}

// Health holds the thresholds of the disk and mysqld health checks. A node that fails a check gives
// up the master role.
type Health struct {
	// StallLimit is how long the log disk, the data disk or an idle mysqld may be unresponsive.
	StallLimit Duration `toml:"stall_limit"`
	// MinFree is the minimum free space on the log disk and the data disk.
	MinFree Size `toml:"min_free"`
	// MinFreeMemory is the memory that statements and extra servers must leave available, or 0.
	MinFreeMemory Size `toml:"min_free_memory"`
}

// Log limits the replicated log on the node's disk.
type Log struct {
	// Keep is how much of the log is kept even if no member needs it any more.
	Keep Size `toml:"keep" scope:"cluster"`
	// KeepFor is how long log entries are retained if space allows. Empty selects the default,
	// normally 24 hours; see Log.Period.
	KeepFor string `toml:"keep_for" scope:"cluster"`
	// Limit is the maximum size of the log that is retained for lagging members. If it is 0, the
	// limit is derived from the size of the volume. Entries beyond the limit are purged once a
	// majority has applied them. A member that still needs them is rebuilt by cloning.
	Limit Size `toml:"limit" scope:"cluster"`
}

// Proxy limits the client ports.
type Proxy struct {
	// MaxConnections limits the number of clients on each client port. Further clients get MySQL's
	// error 1040.
	MaxConnections int `toml:"max_connections" scope:"cluster"`
	// ConnectTimeout is how long a new client waits for a master before it gets
	// an error.
	ConnectTimeout Duration `toml:"connect_timeout" scope:"cluster"`
	// ReplayTransactions lets open transactions continue on the next master.
	ReplayTransactions bool `toml:"replay_transactions" scope:"cluster"`
	// RefuseCrashingFor is how long a rule refuses a statement that has crashed two servers. With 0, no rule is added.
	RefuseCrashingFor Duration `toml:"refuse_crashing_for" scope:"cluster"`
	// UnreadyWait is the minimum time for which a leaving node accepts connections after it has begun to report that it is not ready.
	UnreadyWait Duration `toml:"unready_wait" scope:"cluster"`
	// BalancerWait limits each wait for load balancers to remove or readmit a node.
	BalancerWait Duration `toml:"balancer_wait" scope:"cluster"`
	// DrainWait is how long a leaving node then waits for its clients to close their connections.
	DrainWait Duration `toml:"drain_wait" scope:"cluster"`
	// ClientAddresses passes the real address of each client to mysqld. Otherwise all clients
	// appear to come from localhost.
	ClientAddresses bool `toml:"client_addresses" scope:"cluster"`
	// AccountHosts is the value of AccountHostsKey.
	AccountHosts string `toml:"account_hosts" scope:"cluster"`
	// TrustedProxies is a comma-separated list of networks. Connections from these networks begin
	// with a PROXY protocol header.
	TrustedProxies string `toml:"trusted_proxies"`
	// VirtualIP is an IP address that the cluster keeps on one of its members; empty means none.
	VirtualIP string `toml:"virtual_ip" scope:"cluster"`
	// RequireTLS refuses clients without TLS.
	RequireTLS bool `toml:"require_tls" scope:"cluster"`
	// TLSLegacyCiphers admits clients that have only cipher suites with CBC and SHA-1.
	TLSLegacyCiphers bool `toml:"tls_legacy_ciphers" scope:"cluster"`
	// LogClients writes logins, refused logins and disconnects to a file on the node.
	LogClients bool `toml:"log_clients" scope:"cluster"`
	// TLSCert and TLSKey are the PEM files of the certificate that clients see, and of its key. By
	// default, the cluster's own CA issues a certificate.
	TLSCert string `toml:"tls_cert"`
	TLSKey  string `toml:"tls_key"`
	// TLSClientCA is the file with the CAs that may issue client certificates.
	TLSClientCA string `toml:"tls_client_ca"`
	// Reads is the required freshness of reads on the read-only port: any, fresh, or a duration.
	Reads string `toml:"reads" scope:"cluster"`
	// KeepPasswords makes the node cache clients' passwords in encrypted form, so that clients
	// without TLS can log in to a server that has just started.
	KeepPasswords bool `toml:"keep_passwords"`
}

// Switchover configures planned changes of the master.
type Switchover struct {
	// Limit is the time after which a switchover is aborted.
	Limit Duration `toml:"limit" scope:"cluster"`
	// Drain is how long open transactions may continue after a switchover begins. Their sessions
	// are then closed.
	Drain Duration `toml:"drain" scope:"cluster"`
	// Prefer lists the IDs of the preferred leaders, separated by commas, in order of preference.
	Prefer string `toml:"prefer" scope:"cluster"`
	// PreferZone is the zone whose members are preferred as the leader, after the members listed in
	// Prefer.
	PreferZone string `toml:"prefer_zone" scope:"cluster"`
	// ReturnAfter is how long the cluster must be stable before the master role returns to a
	// preferred member. 0 disables the automatic return.
	ReturnAfter Duration `toml:"return_after" scope:"cluster"`
}

// Flow configures flow control, which limits the followers' replication lag.
type Flow struct {
	// MaxLag is the maximum replication lag of the best failover candidate. Above it, the master
	// throttles commits. 0 means no limit.
	MaxLag Duration `toml:"max_lag" scope:"cluster"`
	// MaxTransactionRows limits the number of rows that a client's transaction changes. 0 means no limit.
	MaxTransactionRows int `toml:"max_transaction_rows" scope:"cluster"`
}

// Replication configures how transactions reach the followers and are applied.
type Replication struct {
	// BatchedApply makes a follower combine consecutive transactions into one transaction when it
	// applies them.
	BatchedApply bool `toml:"batched_apply" scope:"cluster"`
	// ConcurrentAlter makes followers execute a long ALTER TABLE at the same time as the master.
	ConcurrentAlter bool `toml:"concurrent_alter" scope:"cluster"`
	// GroupCommit makes commits wait briefly for each other while the master's CPUs are saturated.
	GroupCommit bool `toml:"group_commit" scope:"cluster"`
	// MaxReaderDelay is how long the locks of clients may delay replication on a follower. After that
	// time, their sessions are ended. Zero means no limit.
	MaxReaderDelay Duration `toml:"max_reader_delay" scope:"cluster"`
}

// Admin configures the admin API.
type Admin struct {
	// OpenMetrics allows reading the metrics without authentication.
	OpenMetrics bool `toml:"open_metrics" scope:"cluster"`
}

// Logging configures the node's own log, written to standard error.
type Logging struct {
	Level  string `toml:"level"`  // debug, info, warn, error
	Format string `toml:"format"` // text, json
}

// Default returns the default configuration, which an empty file would produce. Node.ID is not set,
// because it has no default.
func Default() Config {
	const week = Duration(7 * 24 * time.Hour)
	return Config{
		Node:      Node{DataDir: "/var/lib/phxsql"},
		Listen:    Addresses{RW: ":3306", RO: ":3307", Peer: ":3308", Admin: ":3309"},
		Cluster:   Cluster{SecretFile: "/etc/phxsql/cluster.secret", CertificateLifetime: Duration(identity.CertificateLifetime)},
		Bootstrap: Bootstrap{Create: true, ReportOutdated: true, User: "app"},
		Engine: Engine{
			BufferPoolSize:    128 << 20,
			PerformanceSchema: mysqld.PerformanceSchemaLean,
			MaxConnections:    2000,
			RunEvents:         true,
			MaxLogSize:        128 << 20,
			Options:           map[string]string{},
		},
		ValidatePassword: ValidatePassword{Policy: "MEDIUM", Length: 8, MixedCaseCount: 1, NumberCount: 1, SpecialCharCount: 1, CheckUserName: true},
		Consensus: Consensus{
			Lease:      Duration(900 * time.Millisecond),
			Heartbeat:  Duration(100 * time.Millisecond),
			ClockError: 0.01,
		},
		Health:      Health{StallLimit: Duration(3 * time.Second), MinFree: 64 << 20, MinFreeMemory: 48 << 20},
		Log:         Log{Keep: DefaultLogKeep},
		Copy:        Copy{Rate: 100 << 20, ReplayRate: 8 << 20},
		Flow:        Flow{MaxLag: Duration(5 * time.Second)},
		Replication: Replication{BatchedApply: true, ConcurrentAlter: true, GroupCommit: true, MaxReaderDelay: Duration(5 * time.Second)},
		Proxy: Proxy{MaxConnections: 4000, ConnectTimeout: Duration(10 * time.Second), Reads: "fresh", KeepPasswords: true, AccountHosts: HostsEnforce,
			ReplayTransactions: true, RefuseCrashingFor: Duration(10 * time.Minute), UnreadyWait: Duration(6 * time.Second),
			BalancerWait: Duration(3 * time.Minute)},
		ReadPort:   ReadPort{Forward: ForwardStale, MaxStaleness: Duration(proxy.DefaultMaxStaleness)},
		SlowLog:    SlowLog{Enabled: true, MaxSize: 64 << 20},
		AccessLog:  AccessLog{MaxSize: 256 << 20},
		Switchover: Switchover{Limit: Duration(15 * time.Second), Drain: Duration(2 * time.Second)},
		Audit:      Audit{Enabled: true, Interval: Duration(time.Hour), MaxInterval: week, Rate: 5000, VerifyRate: 50000, MaxRate: 500000},
		Backup:     Backup{Keep: week, Interval: Duration(24 * time.Hour), LogDelay: Duration(time.Second), Verify: Duration(24 * time.Hour)},
		Admin:      Admin{OpenMetrics: true},
		Logging:    Logging{Level: "info", Format: "text"},
	}
}

// Load reads a configuration file, and resolves its relative paths against the file's directory. It
// returns Faults if the content is invalid.
func Load(path string) (Config, error) {
	if path == "" {
		return Config{}, errors.New("read configuration: no file is specified")
	}
	return load(path, nil, 0)
}

// load reads a configuration file and applies environment variables to it. If path is empty, load
// reads no file, and derives the default buffer pool size from the process's memory limit (the
// parameter memory).
func load(path string, environ []string, memory Size) (Config, error) {
	var text string
	var err error
	defaults := Default()
	if path == "" {
		defaults.Engine.BufferPoolSize = bufferPoolWithin(memory)
	} else if text, err = textfile.Read(path); err != nil {
		return Config{}, fmt.Errorf("read configuration: %w", err)
	}
	c, err := parse(defaults, []byte(text), environ)
	if err != nil {
		return Config{}, fmt.Errorf("check configuration %s: %w", cmp.Or(path, "in the environment"), err)
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return Config{}, fmt.Errorf("resolve configuration path: %w", err)
	}
	for _, p := range []*string{
		&c.Node.DataDir, &c.Node.LogDir, &c.Cluster.SecretFile, &c.Engine.Basedir, &c.Proxy.TLSCert, &c.Proxy.TLSKey, &c.Proxy.TLSClientCA,
		&c.Backup.CredentialsFile, &c.Backup.StagingDir, &c.Bootstrap.PasswordFile, &c.Bootstrap.SQLFile, &c.Bootstrap.RestoreKeyFile, &c.Encryption.KeyDir,
	} {
		if *p != "" && !filepath.IsAbs(*p) {
			*p = filepath.Join(dir, *p)
		}
	}
	return c, nil
}

// DisplayName returns the node's name, or "node" followed by its ID.
func (c *Config) DisplayName() string {
	if c.Node.Name != "" {
		return c.Node.Name
	}
	return fmt.Sprintf("node%d", c.Node.ID)
}

// SocketPath is the Unix socket of the node's mysqld.
func (c *Config) SocketPath() string {
	return filepath.Join(c.Node.DataDir, "mysqld", "mysqld.sock")
}

// Advertised returns the addresses at which others reach the node. It looks up the machine's host
// name only if that is needed.
func (c *Config) Advertised() (Addresses, error) {
	var err error
	host := c.Advertise.Host
	// With bootstrap.members, the node must advertise the host under which it is listed. For
	// example, a node that listens on 10.0.0.1 and is listed as db1 advertises db1.
	hosts, bound := c.Bootstrap.Hosts(), hostOf(c.Listen.Peer)
	named := slices.Contains(hosts, host) && !slices.Contains(hosts, bound)
	pick := func(listen, whole string) string {
		if whole != "" {
			return whole
		}
		h, port, ok := splitAddr(listen)
		if !ok || (!isWildcard(h) && (!named || h != bound)) {
			return listen
		}
		if host == "" && err == nil {
			host, err = os.Hostname()
		}
		return net.JoinHostPort(host, port)
	}
	a := Addresses{
		RW:    pick(c.Listen.RW, c.Advertise.RW),
		RO:    pick(c.Listen.RO, c.Advertise.RO),
		Peer:  pick(c.Listen.Peer, c.Advertise.Peer),
		Admin: pick(c.Listen.Admin, c.Advertise.Admin),
		Split: pick(c.Listen.Split, ""),
	}
	if err != nil {
		return Addresses{}, fmt.Errorf("get the host name: %w", err)
	}
	return a, nil
}
