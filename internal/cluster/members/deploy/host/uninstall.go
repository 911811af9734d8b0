package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/keystore"
)

// nodeFiles matches what a node creates in its data directory, apart from its log and its former data.
// Anything else is kept. The file that marks the directory as the node's is the last.
// TestNodeFilesMatchSource compares the list with the packages that create the files.
var nodeFiles = strings.Fields(`
	mysqld mysqld.next mysqld.next.log activity repaired trial .creating .discard restoring passwords passwords.d sync.probe node.key node.key.new
	mysql-series backup-target errant.gtid journal-index.json.gz events.jsonl events.jsonl.[0-9]
	actions.log actions.log.[0-9]* clients.log clients.log.[0-9]* slow.log slow.log.[0-9]* access.log access.log.[0-9]*
	access-periods.json address.json addresses.json alerts.json alter.json audit.json backup-location.json fork.json join.json journal.json
	lost-members.json maintenance.json maintenance-holds.json mastery.json migrations.json mysql-earlier.json readers.json rehearsal.json
	reader-tools.json tokens.json trust.json verification.json node.json`)

// keyFiles matches what a node creates in its key directory.
var keyFiles = []string{keystore.FilePattern, keystore.FilePattern + ".tmp", keystore.ProbeName, "mysql", "trial", "test-restore"}

func stopService(ctx context.Context, _ None, _ link.Streams) (None, error) {
	if serviceProperty(ctx, "LoadState") == "not-found" {
		return None{}, nil
	}
	return None{}, errors.Join(execute(ctx, "systemctl", "disable", "phxsql"), execute(ctx, "systemctl", "stop", "phxsql"))
}

// uninstall deletes the configuration after the data that it names, and the unit after the program,
// so that a repetition finds what is left.
func (s *server) uninstall(ctx context.Context, _ None, streams link.Streams) (None, error) {
	a := s.account(ctx)
	dirs := []string{FilePath(""), dropIns, config.Default().Node.DataDir}
	c, err := config.Load(config.PackagedFile)
	if err == nil {
		dirs = append(dirs, c.Node.DataDir, c.Encryption.KeyDir)
		err = deleteData(&c)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return None{}, err
	}
	isOwnUser := a.Name == setup.DefaultUser && a.Home == config.Default().Node.DataDir
	if isOwnUser { // any other user may need its downloads
		if err := os.RemoveAll(a.downloads()); err != nil {
			return None{}, err
		}
		_ = os.Remove(filepath.Dir(a.downloads())) // fails unless it is empty
	}
	if err := errors.Join(deleteConfiguration(), deleteProgram(ctx)); err != nil {
		return None{}, err
	}
	_ = removeDirs(io.Discard, a.UID, []string{c.Node.LogDir}) // other nodes may share it
	if !removeDirs(streams.Progress, a.UID, dirs) {
		fmt.Fprintln(streams.Progress, "kept the service user, because those files remain")
	} else if isOwnUser {
		if err := execute(ctx, "userdel", a.Name); err != nil {
			fmt.Fprintf(streams.Progress, "kept the user %s: %v\n", a.Name, err)
		}
	}
	return None{}, nil
}

// deleteData deletes a node's files. It touches no directory that the node has not claimed.
func deleteData(c *config.Config) error {
	dir := c.Node.DataDir
	owner, err := datadir.Owner(dir)
	if err != nil || owner == 0 {
		return err
	}
	if c.Running() {
		return fmt.Errorf("a node is still running in %s", dir)
	}
	if err := datadir.CheckClaim(dir, c.Node.ID, true); err != nil && owner != c.Node.ID {
		return err
	}
	if err := errors.Join(datadir.RemoveLog(dir), datadir.RemoveFormer(dir), os.RemoveAll(config.StagingDirOf(c))); err != nil {
		return fmt.Errorf("delete the data: %w", err)
	}
	if c.Encryption.On() {
		if err := deleteMatches(c.Encryption.KeyDir, keyFiles); err != nil {
			return err
		}
	}
	return deleteMatches(dir, nodeFiles)
}

func deleteMatches(dir string, patterns []string) error {
	for _, pattern := range patterns {
		_ = unix.Unlink(filepath.Join(dir, pattern+".tmp")) // exists after an interrupted datadir.WriteFile
		names, _ := fs.Glob(os.DirFS(dir), pattern)         // the patterns are valid
		for _, name := range names {
			if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
				return fmt.Errorf("delete the data: %w", err)
			}
		}
	}
	return nil
}

func deleteConfiguration() error {
	secret := config.Default().Cluster.SecretFile
	paths := []string{secret, secret + identity.SecondSuffix, FilePath(stateName), FilePath(historyName)}
	for key := range copiedNames {
		paths = append(paths, CopyPath(key))
	}
	return removeFiles(append(paths, config.PackagedFile)...)
}

func deleteProgram(ctx context.Context) error {
	program, err := serviceProgram(ctx)
	switch {
	case err != nil:
	case succeeds(ctx, "dpkg-query", "-S", program):
		err = execute(ctx, "dpkg", "--purge", "phxsql")
	case succeeds(ctx, "rpm", "-qf", program):
		err = execute(ctx, "rpm", "--erase", "phxsql")
	default:
		err = removeFiles(program)
	}
	if target, _ := os.Readlink(sudoLink); err == nil && target == defaultProgram {
		err = removeFiles(sudoLink)
	}
	if err != nil {
		return err
	}
	return errors.Join(removeFiles(setup.ServiceFiles...), execute(ctx, "systemctl", "daemon-reload"))
}

func removeFiles(paths ...string) error {
	for _, path := range paths {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// removeDirs removes those directories that are empty, and names the contents of the others. A mount
// point or a link stays, and is returned from the service user to root.
func removeDirs(w io.Writer, uid int, dirs []string) (allEmpty bool) {
	allEmpty = true
	for _, dir := range slices.Backward(slices.Compact(slices.Sorted(slices.Values(dirs)))) {
		entries, _ := os.ReadDir(dir) // a missing directory is empty
		entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == "lost+found" })
		for _, e := range entries {
			fmt.Fprintf(w, "kept %s\n", filepath.Join(dir, e.Name()))
			allEmpty = false
		}
		if len(entries) == 0 && unix.Rmdir(dir) != nil && ownerOf(dir) == uid {
			_ = os.Chown(dir, 0, 0) // otherwise the checks of a later installation report the owner
		}
	}
	return allEmpty
}
