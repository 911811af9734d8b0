package install

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
)

// pluginDirLine matches the value of plugin_dir in the output of "mysqld --verbose --help".
var pluginDirLine = regexp.MustCompile(`(?m)^plugin-dir +(/.*)$`)

// PluginDir returns the directory of the installation's plugins and components. For an installation
// that was downloaded from Debian's packages, the path is fixed. For any other installation,
// PluginDir reads it from "mysqld --verbose --help".
func (in Install) PluginDir(ctx context.Context) (string, error) {
	if in.Private() {
		return filepath.Join(in.Basedir, treePlugins), nil
	}
	ctx, cancel := context.WithTimeout(ctx, VersionTimeout)
	defer cancel()
	out, err := in.Command(ctx, "mysqld", "--no-defaults", "--verbose", "--help").Output()
	if m := pluginDirLine.FindSubmatch(out); m != nil {
		return filepath.Clean(string(m[1])), nil
	}
	if err != nil {
		return "", fmt.Errorf("find the plugin directory of %s: %w", in.Server, err)
	}
	return "", fmt.Errorf("find the plugin directory of %s: its help text does not name one", in.Server)
}

// treePlugins is the plugin directory of a downloaded installation, relative to the base directory.
const treePlugins = "lib/mysql/plugin"
