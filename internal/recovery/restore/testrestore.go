package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/identity"
)

// The server of a test restore runs on the same machine as a node's own server, and must use few
// resources.
const testRestoreConnections = 50

// TestRestoreConfig returns the configuration for the node of a test restore, based on the configuration
// of the member that runs it. The node keeps its data in dir, listens only on loopback, has
// its own secret and keys, and makes no backups.
func TestRestoreConfig(member config.Config, dir string, bufferPool int64) config.Config {
	const anyPort = "127.0.0.1:0"
	c := member
	c.Node.DataDir, c.Cluster.SecretFile = dir, filepath.Join(dir, "cluster.secret")
	c.Node.LogDir = ""
	c.Encryption.KeyDir = TestRestoreKeyDir(&member)
	c.Listen, c.Advertise = config.Addresses{RW: anyPort, RO: anyPort, Peer: anyPort, Admin: anyPort}, config.Advertise{}
	c.Backup = config.Default().Backup
	c.Bootstrap = config.Default().Bootstrap
	c.Proxy.TrustedProxies = ""
	c.Proxy.VirtualIP = ""
	c.Engine.BufferPoolSize, c.Engine.MaxConnections = config.Size(bufferPool), testRestoreConnections
	c.Engine.PerformanceSchema, c.Engine.StrictFlush = mysqld.PerformanceSchemaLean, false
	return c
}

// TestRestore describes the checks of a test restore.
type TestRestore struct {
	// Want holds the expected row checksums. A member computed them during a consistency check,
	// each at a position of the log that the test restore replays.
	Want *consistency.Recording
	// Serve starts the restored node, commits a write through its read-write port and stops it.
	Serve func(context.Context, config.Config) error
	// Expendable is a mysqld.Config.Wrap that lets the server be ended when memory runs out.
	Expendable func(*exec.Cmd) (started func())
}

// MismatchError reports that the restored rows differ from the cluster's at the same log position.
type MismatchError struct{ Where string }

// Error describes where the rows differ.
func (e *MismatchError) Error() string {
	return "the restored rows differ from the cluster's: " + e.Where
}

// RunTestRestore runs a test restore. It restores a cluster as Run does, compares the rows with the
// expected checksums during the replay, and commits a write on the restored cluster. It returns the
// number of rows compared, and removes the node's directories. Options.Config must come from
// TestRestoreConfig.
func RunTestRestore(ctx context.Context, o Options, t TestRestore) (rows uint64, err error) {
	var mu sync.Mutex // serializes the comparisons, because the server may reconnect while a comparison for its previous connection is running
	o.Adjust = t.lowestPriority
	o.AtCheck = func(ctx context.Context, s *mysqld.Server, text []byte) error {
		mu.Lock()
		defer mu.Unlock()
		n, differs, err := t.Want.Compare(ctx, comparedServer{s}, text, o.Config.Audit.VerifyRate)
		rows += n
		if err == nil && differs != "" {
			err = &MismatchError{differs}
		}
		if ctx.Err() != nil {
			return nil // the replication connection has ended, so discard the result; the server will reconnect
		}
		return err
	}
	err = t.run(ctx, o)
	mu.Lock()
	defer mu.Unlock()
	if removeErr := errors.Join(os.RemoveAll(o.Config.Node.DataDir), os.RemoveAll(o.Config.Encryption.KeyDir)); removeErr != nil && err == nil {
		err = fmt.Errorf("remove the test restore's files: %w", removeErr)
	}
	return rows, err
}

func (t TestRestore) run(ctx context.Context, o Options) error {
	if _, err := Run(ctx, o); err != nil {
		return err
	}
	if n := t.Want.Left(); n > 0 {
		return fmt.Errorf("the restored log lacks %d positions at which rows were to be compared", n)
	}
	if _, err := identity.CreateSecret(o.Config.Cluster.SecretFile); err != nil {
		return err
	}
	if err := t.Serve(ctx, o.Config); err != nil {
		return fmt.Errorf("start the restored cluster: %w", err)
	}
	return nil
}

func (t TestRestore) lowestPriority(c *mysqld.Config) {
	c.Wrap = func(cmd *exec.Cmd) (started func()) {
		if nice, err := exec.LookPath("nice"); err == nil { // if the nice program is missing, the server runs at normal priority
			cmd.Path, cmd.Args = nice, append([]string{"nice", "-n", "19", cmd.Path}, cmd.Args[1:]...)
		}
		return t.Expendable(cmd)
	}
}

// comparedServer adapts a server for the comparison of rows.
type comparedServer struct{ *mysqld.Server }

func (h comparedServer) Executed(ctx context.Context) (*gtid.Set, error) {
	return sqladmin.Patiently(ctx, h.ExecutedSet)
}
