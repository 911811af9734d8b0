package mysqld

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// mysqld loads a keyring only if a manifest is beside its program, and reads the keyring's configuration from
// plugin_dir. An installation can be read-only or shared, so a server with Config.KeyDir starts from a directory
// of links to the program and the plugins, which also has these two files.

const (
	keyringPluginsName = "plugins.keyring"
	manifestName       = "mysqld.my"
	componentName      = "component_keyring_file"
	componentConfig    = componentName + ".cnf"
	componentURN       = "file://" + componentName
)

// addKeyring creates the directory keyringPluginsName.
func (p *pluginLink) addKeyring() error {
	config, err := json.Marshal(map[string]any{"path": p.keyring, "read_only": false})
	if err != nil {
		return err
	}
	if err := p.linkFiles(keyringPluginsName, func(name string) bool { return name != componentConfig }); err != nil {
		return err
	}
	dir := p.cfg.path(keyringPluginsName)
	return errors.Join(
		os.Symlink(p.cfg.Install.Server, filepath.Join(dir, "mysqld")),
		os.WriteFile(filepath.Join(dir, manifestName), []byte(`{"components": "`+componentURN+`"}`), 0o440),
		os.WriteFile(filepath.Join(dir, componentConfig), config, 0o440))
}

// command returns the command that starts the server. It must follow a call of open.
func (p *pluginLink) command(args []string) *exec.Cmd {
	if p.cfg.KeyDir == "" {
		return p.cfg.Install.Command(context.Background(), "mysqld", args...)
	}
	return p.cfg.Install.ServerThrough(context.Background(), filepath.Join(p.cfg.path(keyringPluginsName), "mysqld"), args...)
}

// componentFile has the fields of a manifest and of the component's configuration.
type componentFile struct {
	Components    string `json:"components"`
	Path          string `json:"path"`
	LocalManifest bool   `json:"read_local_manifest"`
	MergeManifest bool   `json:"merge_local_manifest"`
	LocalConfig   bool   `json:"read_local_config"`
}

// readComponentFile reads a file of the installation, and its counterpart in the data directory if it refers to that.
func (c Config) readComponentFile(global string) (f componentFile, err error) {
	for _, path := range []string{global, c.dataPath(filepath.Base(global))} {
		text, err := os.ReadFile(path)
		if len(text) == 0 {
			return f, ignoreMissing(err)
		}
		if err := json.Unmarshal(text, &f); err != nil {
			return f, fmt.Errorf("read %s: %w", path, err)
		}
		if !f.LocalManifest && !f.MergeManifest && !f.LocalConfig {
			break
		}
	}
	return f, nil
}

// userKeyring returns the file of a keyring that the user has added to the installation, or "". The node's keyring takes
// its place, so a keyring whose keys cannot be copied is an error.
func (p *pluginLink) userKeyring(ctx context.Context) (string, error) {
	if err := p.locate(ctx); err != nil {
		return "", err
	}
	if !exists(filepath.Join(p.engine, componentName+".so")) {
		return "", hint.Add(fmt.Errorf("%s lacks %s.so", p.engine, componentName), "use a complete installation of MySQL")
	}
	manifest, err := p.cfg.readComponentFile(p.cfg.Install.Server + ".my")
	if err != nil {
		return "", err
	}
	loaded := manifest.Components
	for name, value := range p.cfg.Options {
		if canonical(name) == "early_plugin_load" && strings.Contains(value, "keyring") {
			loaded = value
		}
	}
	switch loaded {
	case "":
		return "", nil
	case componentURN:
		return p.configuredKeyring()
	}
	return "", hint.Add(fmt.Errorf("MySQL is configured to load %s, which encryption.key_dir would replace", loaded),
		"move its keys to "+componentName+" with mysql_migrate_keyring, and load only that")
}

func (p *pluginLink) configuredKeyring() (string, error) {
	config, err := p.cfg.readComponentFile(filepath.Join(p.engine, componentConfig))
	if err != nil || config.Path == "" {
		return "", err
	}
	return p.cfg.resolve(config.Path), nil
}

// userKeys returns the keys of userKeyring, and remembers the file for Encryption.Plain.
func (e *Encryption) userKeys(ctx context.Context) (keyring.Keys, error) {
	path, err := e.life.plugins.userKeyring(ctx)
	if err != nil || path == "" {
		return nil, err
	}
	e.formerKeyring.Store(&path)
	// The file is empty until it gets a key, and the user may delete it once its keys are copied.
	if st, err := os.Stat(path); err != nil || st.Size() == 0 {
		return nil, ignoreMissing(err)
	}
	return keyring.ReadFile(path)
}
