package mysqld

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/release"
)

// Config describes one server. Install, Dir and ServerID are required.
type Config struct {
	Install install.Install
	// Dir is the server's directory. It is created if it does not exist.
	Dir string
	// KeyDir, an absolute path, is the directory for the server's keyring. If it is set, the server encrypts
	// its binary, relay, redo and undo logs, and can never run without it again.
	KeyDir string
	// ServerID must differ between the members of a cluster.
	ServerID uint32
	// BufferPool is the size of InnoDB's buffer pool in bytes; zero means 128 MiB.
	BufferPool int64
	// VolumeSize is the size in bytes of the file system that contains Dir. If it is zero, the
	// volume is assumed to be large.
	VolumeSize int64
	// MaxConnections limits the sessions; zero means 2000.
	MaxConnections int
	// PerformanceSchema selects what the Performance Schema collects.
	PerformanceSchema PerformanceSchema
	// StrictFlush makes InnoDB sync its redo log at every commit. Commits are durable either way,
	// because they are in the replicated log.
	StrictFlush bool
	// NeverSearched is set for a temporary server whose FULLTEXT indexes need no rebuild; see
	// applier.FullTextIndexes.
	NeverSearched bool
	// Options are additional server options. Options that could compromise safety are rejected. An
	// option with an empty value is written to the option file as a bare name, unless it is a
	// string option such as sql_mode.
	Options map[string]string
	// KeepBinlog, if not nil, is called before each start with the path of the newest binary log.
	// The file is removed afterward. KeepBinlog must not block.
	KeepBinlog func(file string) error
	// ReadBinlog, if not nil, receives the content of the binary log files before each server
	// start, including the start in AdoptPrepared. It is called once for each file, newest first.
	// The calls stop after maxReadBinlogs files, or at the first file larger than
	// maxReadBinlogSize.
	ReadBinlog func(content []byte)
	// Clients is the TCP address on which the server accepts the client connections that the agent
	// forwards. If the address is invalid, the server does not listen on TCP.
	//
	// Wrap modifies the command that starts the server. It returns a function that is called after
	// the process has started or failed to start.
	Clients netip.AddrPort
	Wrap    func(cmd *exec.Cmd) (started func())
	// StartTimeout is how long a starting server may make no progress before it is killed; zero
	// means 10 minutes. Crash recovery may take longer if it keeps making progress.
	StartTimeout time.Duration
	// AtLeast compares the cluster's version; see migrations.Options. It may be nil.
	AtLeast func(release.Number) bool
	// Logger may be nil.
	Logger *slog.Logger
}

const (
	defaultBufferPool     = 128 << 20
	defaultMaxConnections = 2000
	defaultStartTimeout   = 10 * time.Minute
	// maxSocketPath is the longest path that fits in sun_path with its terminating NUL.
	maxSocketPath = 107
)

func (c Config) withDefaults() Config {
	c.BufferPool = cmp.Or(c.BufferPool, defaultBufferPool)
	c.MaxConnections = cmp.Or(c.MaxConnections, defaultMaxConnections)
	c.StartTimeout = cmp.Or(c.StartTimeout, defaultStartTimeout)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// check validates the configuration and reports all errors at once.
func (c Config) check() error {
	var errs []error
	fault := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Install.Server == "" {
		fault("configure mysqld: no engine is specified")
	}
	if c.ServerID == 0 {
		fault("configure mysqld: the server id must not be 0")
	}
	if strings.ContainsAny(c.Dir, "\"'\\\n\r") {
		fault("configure mysqld: the directory name %q contains a quote, backslash or line break (hint: choose another data directory)", c.Dir)
	}
	if p := filepath.Join(c.Dir, socketName); len(p) > maxSocketPath {
		fault("configure mysqld: the socket's path %s has %d bytes, the system's limit is %d (hint: choose a data directory with a shorter path)",
			p, len(p), maxSocketPath)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Options)) {
		if err := CheckOption(name, c.Options[name]); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// AddWrap makes Wrap call another function too.
func (c *Config) AddWrap(wrap func(cmd *exec.Cmd) (started func())) {
	earlier := c.Wrap
	if earlier == nil {
		c.Wrap = wrap
		return
	}
	c.Wrap = func(cmd *exec.Cmd) func() {
		first, second := earlier(cmd), wrap(cmd)
		return func() {
			first()
			second()
		}
	}
}
