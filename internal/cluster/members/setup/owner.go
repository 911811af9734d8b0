package setup

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/config"
)

// Files that root creates in a node's data directory would prevent the service from starting.
// Commands that write there therefore either switch to the service user, or make that user the
// owner of the files.

// Owner is a system user and its group.
type Owner struct{ uid, gid int }

// FileOwner returns the owner of a file, or root if the file does not exist.
func FileOwner(path string) Owner {
	var st syscall.Stat_t
	_ = syscall.Stat(path, &st)
	return Owner{int(st.Uid), int(st.Gid)}
}

func ownerFrom(u *user.User) (Owner, error) {
	uid, badUser := strconv.Atoi(u.Uid)
	gid, badGroup := strconv.Atoi(u.Gid)
	return Owner{uid, gid}, errors.Join(badUser, badGroup)
}

// ServiceOwner returns the user that runs a node, which is normally the owner of the data
// directory. If that directory is missing or belongs to root, ServiceOwner derives the user from
// the group that setup has assigned to the configuration file. For example, if the file belongs to
// root:phxsql, the result is the user phxsql. If no user has the group's name, the result is root.
func ServiceOwner(configFile, dataDir string) Owner {
	if o := FileOwner(dataDir); o.uid != 0 {
		return o
	}
	file := FileOwner(configFile)
	group, err := user.LookupGroupId(strconv.Itoa(file.gid))
	if err != nil || file.uid != 0 { // a file that root does not own cannot have been written by setup
		return Owner{}
	}
	u, err := user.Lookup(group.Name)
	if err != nil {
		return Owner{}
	}
	o, _ := ownerFrom(u) // cannot fail: user and group IDs are numeric on Linux
	return o
}

// NeedsSwitch reports whether this process runs as root while o is a user other than root.
func (o Owner) NeedsSwitch() bool { return os.Geteuid() == 0 && o.uid != 0 }

// BecomeOwner switches a root process to the owner of a node's data directory.
func BecomeOwner(dir string) error {
	if _, err := os.Stat(dir); err != nil {
		return fmt.Errorf("open data directory: %w", err)
	}
	return FileOwner(dir).Become()
}

// Become switches a root process to user o. It also sets HOME to o's home directory, where o's
// MySQL downloads are stored, and unsets TMPDIR if o cannot write there.
func (o Owner) Become() error {
	if !o.NeedsSwitch() {
		return nil
	}
	err := errors.Join(syscall.Setgroups([]int{o.gid}), syscall.Setgid(o.gid), syscall.Setuid(o.uid))
	if u, unknown := user.LookupId(strconv.Itoa(o.uid)); err == nil && unknown == nil {
		err = errors.Join(os.Setenv("HOME", u.HomeDir), os.Unsetenv("XDG_CACHE_HOME"))
	}
	if err == nil && unix.Access(os.TempDir(), unix.W_OK|unix.X_OK) != nil {
		err = os.Unsetenv("TMPDIR")
	}
	if err != nil {
		return fmt.Errorf("switch to user %d: %w", o.uid, err)
	}
	return nil
}

// ProvideDir creates a directory for o, or gives it an empty one of root.
func (o Owner) ProvideDir(path string) error {
	return errors.Join(o.makeDir(path, o.uid), o.Adopt(path))
}

// ChownNodeFiles makes o the owner of what root has prepared for a node: the secret, the data
// directory and the files in it. It also provides the key directory.
func (o Owner) ChownNodeFiles(c *config.Config) error {
	if c.Encryption.On() {
		if err := o.ProvideDir(c.Encryption.KeyDir); err != nil {
			return err
		}
	}
	paths := []string{c.Cluster.SecretFile, c.Node.DataDir + "/."} // the directory may be a symbolic link
	entries, err := os.ReadDir(c.Node.DataDir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("read data directory: %w", err)
	}
	for _, e := range entries {
		if e.Type().IsRegular() {
			paths = append(paths, filepath.Join(c.Node.DataDir, e.Name()))
		}
	}
	for _, path := range paths {
		if err := os.Lchown(path, o.uid, o.gid); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("give the node's files to its user: %w", err)
		}
	}
	return nil
}
