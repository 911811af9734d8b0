//go:build !linux

package clientaddr

import (
	"context"
	"errors"
)

// Nodes run only on Linux. These declarations let the operator's commands build for other systems.

// Launch does nothing, because the program is never started as a launcher.
func Launch() {}

// Probe reports that addresses cannot be passed.
func Probe(context.Context) error { return errors.ErrUnsupported }
