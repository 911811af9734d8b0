package install

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// condaLocks holds a conda lockfile, conda/PLATFORM/RELEASE.txt, for each MySQL release whose
// package versions are pinned. Each file lists the release's packages, with their paths in the
// conda channel and their SHA-256 checksums.
//
//go:embed conda
var condaLocks embed.FS

const condaChannel = "conda-forge"

// ErrNoMicromamba is returned if micromamba, which installs conda-forge packages, is missing.
var ErrNoMicromamba = errors.New("micromamba, which installs MySQL from conda-forge, is not installed")

// micromambaNames are the names under which micromamba is looked up. The absolute path is for sudo
// configurations that remove /usr/local/bin from PATH.
var micromambaNames = []string{"micromamba", "/usr/local/bin/micromamba"}

// Pinned returns the MySQL release that is downloaded from conda-forge for a series such as "8.4".
// It returns "" if no conda lockfile is embedded for that series.
func Pinned(series string) string {
	locks, _ := condaLocks.ReadDir("conda/linux-64") // cannot fail, because the directory is embedded
	for _, lock := range locks {
		if release := strings.TrimSuffix(lock.Name(), ".txt"); Series(release) == series {
			return release
		}
	}
	return ""
}

// FetchRelease returns conda-forge's build of a release such as "8.4.2", and downloads it if
// necessary. Unlike Ensure, it accepts releases that are too old for a node, because tests use them
// as migration sources.
func FetchRelease(ctx context.Context, o Options, release string) (Install, error) {
	m := manifest{Name: engineTree.Name, Version: release + "-conda", Suite: condaChannel}
	t := Tree{Name: m.Name, fill: func(ctx context.Context, w workspace) (manifest, error) {
		return m, createEnvironment(ctx, o, release, w.dir, w.root, m.root(filepath.Dir(w.dir)))
	}}
	var in Install
	_, err := FetchTree(ctx, o, t, func(root string) (err error) {
		if found, err := readManifest(root); err != nil || found.Version != m.Version {
			return errOtherTree
		}
		in, err = inspect(ctx, root)
		return err
	})
	return in, err
}

// createEnvironment installs a release as a conda environment. The parameter root is the directory
// to install into, and final is the path to which the caller later renames that directory.
func createEnvironment(ctx context.Context, o Options, release, work, root, final string) error {
	program, err := findMicromamba()
	if err != nil {
		return err
	}
	channel, err := channelURL(ctx, program)
	if err != nil {
		return err
	}
	packages, err := condaPackages(channel, release, runtime.GOARCH, work)
	if err != nil {
		return err
	}
	if err := os.Remove(root); err != nil { // micromamba creates the directory itself
		return fmt.Errorf("prepare the environment: %w", err)
	}
	o.progress("downloading MySQL %s from %s", release, condaChannel)
	args := []string{"create", "--yes", "--root-prefix", filepath.Join(work, "mamba"), "--prefix", root, "--relocate-prefix", final}
	cmd := exec.CommandContext(ctx, program, append(args, packages...)...)
	cmd.Dir = work
	cmd.Env = append(os.Environ(), "XDG_CACHE_HOME="+work, "MAMBA_REGISTER_ENVS=false")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run micromamba: %w: %s", err, lastLines(string(out), 5))
	}
	return nil
}

// lastLines joins the last n lines of text for use in an error.
func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "; ")
}

func findMicromamba() (string, error) {
	for _, name := range micromambaNames {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", ErrNoMicromamba
}

// channelURL asks micromamba where the channel is, so that a configured mirror is used.
func channelURL(ctx context.Context, program string) (string, error) {
	out, err := exec.CommandContext(ctx, program, "config", "list", "--all", "--json", "channel_alias").Output()
	var config struct {
		Alias string `json:"channel_alias"`
	}
	if err == nil {
		err = json.Unmarshal(out, &config)
	}
	if err == nil && config.Alias == "" {
		err = errors.New("it is empty")
	}
	if err != nil {
		return "", fmt.Errorf("read micromamba's channel_alias: %w", err)
	}
	return strings.TrimSuffix(config.Alias, "/") + "/" + condaChannel, nil
}

// condaPackages returns the micromamba arguments that select a release. If the release has no conda
// lockfile, micromamba resolves the dependencies, and verifies them against the conda channel's
// package index.
func condaPackages(channel, release, arch, work string) ([]string, error) {
	if lock, err := condaLocks.ReadFile("conda/" + platforms[arch].conda + "/" + release + ".txt"); err == nil {
		path, list := filepath.Join(work, "packages.txt"), []byte("@EXPLICIT\n")
		for line := range strings.Lines(string(lock)) {
			list = append(list, channel+"/"+line...)
		}
		return []string{"--file", path}, os.WriteFile(path, list, 0o644)
	}
	args := []string{"--override-channels", "--channel", condaChannel}
	if NewerSeries("8.0", release) {
		return append(args, "mysql="+release), nil
	}
	return append(args, "mysql-server="+release, "mysql-client="+release), nil
}
