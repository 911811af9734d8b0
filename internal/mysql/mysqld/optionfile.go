package mysqld

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// File names in the server's directory; see the package comment.
const (
	lockName        = "lock"
	secretName      = "agent.secret"
	initCnfName     = "init.cnf"
	cnfName         = "my.cnf"
	accountsName    = "accounts.sql"
	errorLogName    = "error.log"
	loadName        = "load"
	tempName        = "tmp"
	pidName         = "mysqld.pid"
	socketName      = "mysqld.sock"
	dataName        = "data"
	dataNewName     = "data.new"
	dataCopyName    = "data.copy"    // a clone of another server
	dataOldName     = "data.old"     // the data that a clone replaced
	dataRefusedName = "data.refused" // rejected new data, retained for inspection
	dataDropName    = "data.drop"    // data being deleted
	markerName      = "phxsql.json"  // in the data directory
	binlogName      = "binlog"       // base name of the binary logs
)

func (c Config) path(name string) string { return filepath.Join(c.Dir, name) }

// optionFile collects the lines of a [mysqld] section. If an option appears twice, the later line
// wins.
type optionFile struct{ b strings.Builder }

func (f *optionFile) comment(text string) { fmt.Fprintf(&f.b, "\n# %s\n", text) }

var optionEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// set writes one option. It quotes a value with special characters, such as '#', which would begin
// a comment.
func (f *optionFile) set(name string, value any) {
	v := fmt.Sprint(value)
	if strings.ContainsAny(v, "#;\\'\" \t") {
		v = `"` + optionEscapes.Replace(v) + `"`
	}
	fmt.Fprintf(&f.b, "%s=%s\n", name, v)
}

func (f *optionFile) flag(name string) { fmt.Fprintln(&f.b, name) }

func (f *optionFile) String() string {
	return "# Written by phxsql at every start. Changes are lost.\n[mysqld]\n" + f.b.String()
}

func onOff(b bool) string {
	if b {
		return "ON"
	}
	return "OFF"
}

// initOptionFile returns the option file for "mysqld --initialize". The file is minimal, because
// plugin options make the initialization fail. It also disables the binary log.
func (c Config) initOptionFile() string {
	var f optionFile
	f.set("datadir", c.path(dataNewName))
	f.set("innodb_buffer_pool_size", c.BufferPool)
	f.set("log_error", c.path(errorLogName))
	f.flag("skip_log_bin")
	f.set("auto_generate_certs", "OFF") // the first start generates certificates if none are configured
	c.smallServer(&f)
	f.placeTemporaryFiles(c.path(tempName))
	f.common()
	for _, name := range slices.Sorted(maps.Keys(c.Options)) {
		if initOptions[canonical(name)] {
			f.set(name, c.Options[name])
		}
	}
	return f.String()
}

func (f *optionFile) common() {
	f.set("mysqlx", "OFF")
	f.set("secure_file_priv", "NULL")
	if os.Geteuid() == 0 {
		f.set("user", "root") // else the server refuses to run as root
	}
}

// runOptionFile returns the option file of a running server. The file has the defaults first, then
// the user's options, and then the options that safety depends on. Later lines take precedence, so
// users cannot override the last group.
func (c Config) runOptionFile() string { return c.runOptionFileWith(c.path(tempName)) }

// runOptionFileWith takes the default of tmpdir, which must exist even if mysqld only validates the file.
func (c Config) runOptionFileWith(tmpdir string) string {
	var f optionFile
	c.writeDefaults(&f)
	f.placeTemporaryFiles(tmpdir)
	f.comment("the user's options")
	later := setAfterStart(c.Options)
	for _, name := range slices.Sorted(maps.Keys(c.Options)) {
		if normalized, _ := CommonOption(name); slices.Contains(later, normalized) {
			continue
		}
		if v := c.Options[name]; v == "" && !textOptions[canonical(name)] {
			f.flag(name)
		} else {
			f.set(name, v)
		}
	}
	c.identity(&f)
	c.replication(&f)
	return f.String()
}

func (c Config) writeDefaults(f *optionFile) {
	f.comment("defaults")
	f.set("binlog_row_image", "FULL")              // binary log consumers need full rows
	f.set("binlog_row_metadata", "FULL")           // binary log consumers also need the column names
	f.set("log_bin_trust_function_creators", "ON") // clients lack SUPER; row-based logging makes this safe
	f.set("local_infile", "ON")                    // LOAD DATA LOCAL is the only form of LOAD DATA that clients can use
	f.set("max_binlog_size", c.maxBinlogSize())    // files are purged when no longer needed
	f.set("binlog_expire_logs_seconds", 600)
	f.set("replica_net_timeout", 10)
	f.set("character_set_server", "utf8mb4")            // MySQL's default, but some builds have utf8mb3
	f.set("innodb_buffer_pool_dump_at_shutdown", "OFF") // the agent saves the page list; see sqladmin.BufferPool
	f.set("innodb_buffer_pool_dump_pct", 100)
	// Avoid the default flush method, O_DIRECT, with which InnoDB never syncs its doublewrite
	// files. In a power failure, a disk that caches writes could tear both a page and its
	// doublewrite copy.
	f.set("innodb_flush_method", "fsync")
	// Disable early flushing of dirty pages. With the default low-water mark of 10%, InnoDB writes
	// a page again after only a few changes. These writes delay the syncs of the replicated log,
	// which is on the same disk. The redo log size still limits the number of dirty pages.
	f.set("innodb_max_dirty_pages_pct_lwm", 0)
	// A master tracks the last transaction that changed each row, so that followers know which
	// transactions they can apply in parallel. Keep this history small, for two reasons. MySQL's
	// default of millions of rows takes hundreds of MB. Also, each commit blocks other commits
	// while it searches the history.
	f.set("binlog_transaction_dependency_history_size", 25000)
	// On a machine with few CPUs, a session writes the redo log faster than it can wake a thread for
	// that. MySQL 9.7 chooses this setting itself.
	if !c.Install.Version.AtLeast(9, 0) && proc.CPUs() <= fewCPUs {
		f.set("innodb_log_writer_threads", "OFF")
	}
	c.smallServer(f)
	avoiding := defects.Settings(c.Install.Version.Release())
	for _, name := range slices.Sorted(maps.Keys(avoiding)) {
		f.set(name, avoiding[name])
	}
	if !c.Install.Version.AtLeast(9, 0) { // 8.4 disables the plugin by default, and 9.0 removed it
		f.set("mysql_native_password", "ON") // for imported accounts and old clients
	}
	if c.PerformanceSchema == PerformanceSchemaLean {
		c.leanPerformanceSchema(f)
	}
}

// fewCPUs is the number of CPUs up to which InnoDB gets no dedicated log writer threads.
const fewCPUs = 4

// smallBufferPool is the size in bytes below which a buffer pool counts as small. Such a buffer
// pool takes less memory than MySQL's default log and doublewrite buffers.
const smallBufferPool = 64 << 20

// smallServer shrinks the log and doublewrite buffers if the buffer pool is small. This saves 110
// MiB of memory and a quarter of the startup time.
func (c Config) smallServer(f *optionFile) {
	if c.BufferPool < smallBufferPool {
		f.set("innodb_redo_log_capacity", 32<<20)
		f.set("innodb_log_buffer_size", 8<<20)
		f.set("innodb_doublewrite_pages", 16)
	}
}

func (c Config) identity(f *optionFile) {
	f.comment("identity and resources")
	f.set("datadir", c.path(dataName))
	f.set("socket", c.path(socketName))
	f.set("pid_file", c.path(pidName))
	f.set("log_error", c.path(errorLogName))
	f.set("init_file", c.path(accountsName))
	f.set("server_id", c.ServerID)
	if c.Clients.IsValid() {
		f.set("bind_address", c.Clients.Addr())
		f.set("port", c.Clients.Port())
	} else {
		f.flag("skip_networking")
	}
	f.flag("skip_name_resolve")
	f.set("max_connections", c.MaxConnections+reservedConnections)
	f.set("innodb_buffer_pool_size", c.BufferPool)
	f.set("performance_schema", "ON")
	f.common()
	f.set("partial_revokes", "ON")         // the init file turns it off once account.Clients.Convert has run
	f.set("persisted_globals_load", "OFF") // SET PERSIST must not undo this file
}

func (c Config) replication(f *optionFile) {
	f.comment("replication: crash recovery depends on all of these options")
	f.set("gtid_mode", "ON")
	f.set("enforce_gtid_consistency", "ON")
	f.set("log_bin", binlogName)
	f.set("binlog_format", "ROW")
	f.set("binlog_checksum", "CRC32")
	f.set("binlog_order_commits", "ON")
	f.set("log_replica_updates", "OFF") // if the applier's commits were logged, they would wait for semi-sync acknowledgements
	f.set("replicate_same_server_id", 1)
	f.flag("skip_replica_start")
	f.set("relay_log", "relay")
	f.set("replica_load_tmpdir", c.path(loadName))
	f.set("relay_log_recovery", "ON")
	f.set("replica_parallel_workers", applierWorkers())
	f.set("replica_preserve_commit_order", "ON")
	f.set("replica_max_allowed_packet", 1<<30) // the agent can send larger events than the master has logged
	f.set("super_read_only", "ON")
	f.set("event_scheduler", "OFF") // enabled on promotion to master
	// Disable the engines other than InnoDB, because their changes cannot be rolled back after a
	// crash.
	f.set("disabled_storage_engines", "MyISAM,MERGE,ARCHIVE,BLACKHOLE,CSV,FEDERATED,MEMORY,ROCKSDB")
	f.set("plugin_load_add", "semisync_source.so")
	f.set("plugin_load_add", "mysql_clone.so")
	f.set("rpl_semi_sync_source", "FORCE_PLUS_PERMANENT") // forbids UNINSTALL PLUGIN
	f.set("rpl_semi_sync_source_enabled", "ON")
	f.set("rpl_semi_sync_source_timeout", "18446744073709551615")
	f.set("rpl_semi_sync_source_wait_point", "AFTER_SYNC")
	f.set("rpl_semi_sync_source_wait_no_replica", "ON")
	f.set("rpl_semi_sync_source_wait_for_replica_count", 1)
	f.set("sync_binlog", 0) // every start discards the old binary logs
	flush := 2              // write the redo log at each commit, so that killing mysqld loses nothing; sync it once a second
	if c.StrictFlush {
		flush = 1
	}
	f.set("innodb_flush_log_at_trx_commit", flush)
}

// maxBinlogSize returns the size at which binary logs and relay logs are rotated. The size is lower
// on a small volume, because only whole files can be purged.
func (c Config) maxBinlogSize() int64 {
	const least, most = 16 << 20, 256 << 20
	if c.VolumeSize == 0 {
		return most
	}
	return min(max(c.VolumeSize/32>>20<<20, least), most)
}

// schedulerWanted reports whether the configuration lets the event scheduler run on a master. By
// default the scheduler runs, as in MySQL.
func (c Config) schedulerWanted() bool {
	for name, v := range c.Options {
		if canonical(name) == "event_scheduler" && !enables(name, v) {
			return false
		}
	}
	return true
}
