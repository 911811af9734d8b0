//go:build !linux

package proc

import (
	"errors"
	"os/exec"
)

// StartTethered requires Linux.
func StartTethered(*exec.Cmd) (release func(), err error) { return nil, errors.ErrUnsupported }
