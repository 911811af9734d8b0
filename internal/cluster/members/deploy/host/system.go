package host

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"github.com/phxsql/phxsql/internal/cluster/members/setup"
)

// execute runs a program that changes the system. It is not interrupted, because the system could
// then need a repair.
func execute(ctx context.Context, name string, args ...string) error {
	if out, err := exec.CommandContext(context.WithoutCancel(ctx), name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("run %s %s: %w: %s", name, strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

func copySelf(path string) error {
	self, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		return fmt.Errorf("read the program: %w", err)
	}
	return setup.Owner{}.WriteFile(path, self, 0o755)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// ownerOf returns the ID of a file's owner, or 0 if that is unknown.
func ownerOf(path string) int {
	var st syscall.Stat_t
	_ = syscall.Stat(path, &st)
	return int(st.Uid)
}

// isAdoptable reports whether setup would give a directory to the service user.
func isAdoptable(dir string) bool {
	entries, err := os.ReadDir(dir)
	isContent := func(e fs.DirEntry) bool { return e.Name() != "lost+found" && !strings.HasPrefix(e.Name(), scratchName) }
	return err == nil && ownerOf(dir) == 0 && !slices.ContainsFunc(entries, isContent)
}
