//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/systemd"
)

// configCheckTimeout is the timeout for validating the configuration with the executable that is on
// disk.
const configCheckTimeout = 30 * time.Second

// self holds the paths of this program and its configuration file. Both files are read again at a
// restart, so that an upgraded executable or a changed configuration takes effect.
type self struct {
	program string
	config  string // empty if the configuration comes only from environment variables
}

func findSelf(config string) (self, error) {
	program, err := os.Executable()
	if err != nil {
		return self{}, fmt.Errorf("find this program: %w", err)
	}
	if config == "" {
		return self{program: program}, nil
	}
	config, err = filepath.Abs(config)
	if err != nil {
		return self{}, fmt.Errorf("find the configuration: %w", err)
	}
	return self{program, config}, nil
}

// check validates the configuration with the executable that is currently on disk.
func (s self) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, configCheckTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, s.program, "config", "check", "--running", s.config).CombinedOutput()
	if err != nil {
		return fmt.Errorf("try %s: %w: %s", s.program, err, bytes.TrimSpace(out[:min(len(out), 2000)]))
	}
	return nil
}

// replace restarts the node by executing the program that is now on disk. The process ID does not
// change, so a supervisor does not notice the restart. The method returns only on failure.
func (s self) replace(sd systemd.Socket) error {
	err := proc.Exec(s.program, []string{s.program, "server", "--config", s.config}, sd.Environ())
	return hint.Add(fmt.Errorf("restart %s: %w", s.program, err), "start the node's service; no data is lost")
}

// reload reads the configuration that a restart would use.
func (s self) reload() (config.Config, error) { return config.LoadNode(s.config) }
