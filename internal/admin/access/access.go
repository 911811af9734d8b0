// Package access stores what an operator's machine needs to reach a cluster's admin API: the
// members' addresses, a token, and any SSH logins through which it connects. 'phxsql deploy' writes
// one such access file for each cluster.
package access

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// Extension ends the name of every access file.
const Extension = ".access"

// File is the contents of an access file.
type File struct {
	Cluster   string   `json:"cluster"`
	Addresses []string `json:"addresses"`
	TokenID   string   `json:"token_id"`
	Token     string   `json:"token"`
	// SSH is set if this machine cannot connect to the addresses directly.
	SSH SSH `json:"ssh,omitzero"`
}

// IsFile reports whether a path names an access file rather than a node's configuration. A file with
// another extension is recognized by its first character, which is not valid in TOML.
func IsFile(path string) bool {
	if filepath.Ext(path) == Extension {
		return true
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false // a pipe can be read only once
	}
	text, err := textfile.Read(path)
	return err == nil && strings.HasPrefix(textfile.Trim(text), "{")
}

func directory() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "phxsql"), err
}

// List returns the paths of the user's access files.
func List() (paths []string) {
	dir, err := directory()
	if err != nil {
		return nil
	}
	entries, _ := os.ReadDir(dir) // a user without the directory has no files
	for _, e := range entries {
		if filepath.Ext(e.Name()) == Extension {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}

// Locate returns the user's access file for a cluster. If there is none, it returns an empty one,
// whose path has the given name. A number is appended if another cluster's file has that name.
func Locate(cluster, name string) (string, File, error) {
	paths := List()
	for _, path := range paths {
		if f, err := Load(path); err == nil && f.Cluster == cluster {
			return path, f, nil
		}
	}
	dir, err := directory()
	if err != nil {
		return "", File{}, fmt.Errorf("find the directory for the access file: %w", err)
	}
	path := filepath.Join(dir, name+Extension)
	for n := 2; slices.Contains(paths, path); n++ {
		path = filepath.Join(dir, fmt.Sprintf("%s-%d%s", name, n, Extension))
	}
	return path, File{}, nil
}

// Load reads an access file.
func Load(path string) (f File, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return f, fmt.Errorf("read access file: %w", err)
	}
	if json.Unmarshal([]byte(text), &f) != nil || f.Token == "" {
		return f, fmt.Errorf("%s is not an access file (hint: remove it, and repeat 'phxsql deploy')", path)
	}
	return f, nil
}

// Save atomically writes a file that only the user can read.
func (f File) Save(path string) error {
	text, err := json.MarshalIndent(f, "", "  ")
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = datadir.WriteFileWithMode(path, append(text, '\n'), 0o600, datadir.DefaultGroup)
	}
	if err != nil {
		return fmt.Errorf("write access file: %w", err)
	}
	return nil
}
