package mysqld

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// INSTALL PLUGIN and INSTALL COMPONENT need only the INSERT privilege on the mysql schema, and are
// not logged. A client could therefore load a plugin such as auth_socket, which would bypass
// authentication. To prevent this, the server's plugin_dir is a symbolic link. While the server
// starts, the link points to the MySQL installation's plugin directory, so the server loads
// whatever its configuration asks for. Afterward, it points to a directory with only the few
// components that the agent needs to install at run time (runtimeComponents).

const (
	pluginsName        = "plugins"         // the link
	runtimePluginsName = "plugins.runtime" // links to the run-time components

	// permanentClone is the option that forbids UNINSTALL PLUGIN for the clone plugin.
	permanentClone = "--clone=FORCE_PLUS_PERMANENT"
)

// runtimeComponents lists the name prefixes of the components that the node can load into a running
// server: for MD5() and SHA1(), for the password policy, and for log_error_services.
var runtimeComponents = []string{"component_classic_hashing.", "component_validate_password.", "component_log_"}

// pluginLink manages the server's plugin_dir. Its callers hold supervisor.work.
type pluginLink struct {
	cfg    Config
	engine string // the installation's plugin directory; empty until it is first needed
	// keyring is the file from which a server with Config.KeyDir loads its keys; see keyring.Ring.Guard.
	keyring string
}

// open points plugin_dir to the MySQL installation's own plugin directory, so that the server can
// load every plugin. It returns the --plugin-dir option to pass to mysqld.
func (p *pluginLink) open(ctx context.Context) (option string, err error) {
	if err := p.locate(ctx); err != nil {
		return "", err
	}
	option = "--plugin-dir=" + p.cfg.path(pluginsName)
	if p.cfg.KeyDir == "" {
		return option, p.pointTo(p.engine)
	}
	if err := p.addKeyring(); err != nil {
		return "", fmt.Errorf("configure the keyring: %w", err)
	}
	return option, p.pointTo(keyringPluginsName)
}

func (p *pluginLink) locate(ctx context.Context) (err error) {
	if p.engine == "" {
		p.engine, err = p.cfg.Install.PluginDir(ctx)
	}
	return err
}

// restrict points plugin_dir to a directory that has only the runtimeComponents, so that clients
// cannot install any other plugin. It must follow a call of open.
func (p *pluginLink) restrict() error {
	err := p.linkFiles(runtimePluginsName, func(name string) bool {
		return slices.ContainsFunc(runtimeComponents, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	})
	if err != nil {
		return fmt.Errorf("restrict the plugin directory: %w", err)
	}
	return p.pointTo(runtimePluginsName)
}

// linkFiles replaces a subdirectory with links to some files of the installation's plugin directory.
func (p *pluginLink) linkFiles(subdirectory string, wanted func(name string) bool) error {
	dir := p.cfg.path(subdirectory)
	files, err := os.ReadDir(p.engine)
	if err == nil {
		err = errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o750))
	}
	for _, f := range files {
		if err == nil && wanted(f.Name()) {
			err = os.Symlink(filepath.Join(p.engine, f.Name()), filepath.Join(dir, f.Name()))
		}
	}
	return err
}

// pointTo makes the server's plugin_dir a symbolic link to the target directory. It replaces
// whatever is at that path, even a directory, because a tool that copies the node's files may have
// turned the link into a real directory.
func (p *pluginLink) pointTo(target string) error {
	link := p.cfg.path(pluginsName)
	if err := errors.Join(os.RemoveAll(link), os.Symlink(target, link)); err != nil {
		return fmt.Errorf("link the plugin directory: %w", err)
	}
	return nil
}
