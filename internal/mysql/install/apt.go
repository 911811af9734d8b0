package install

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// suite is the only Debian suite that has MySQL packages.
const suite = "unstable"

// keyrings are the possible paths of Debian's archive keyring, newest layout first.
var keyrings = []string{
	"/usr/share/keyrings/debian-archive-keyring.pgp",
	"/usr/share/keyrings/debian-archive-keyring.gpg",
}

// apt runs apt-get in isolation from the system's package management. It uses the system's mirror,
// proxies and credentials, but has its own package lists, cache and (nearly empty) list of
// installed packages. It takes no system locks and runs no system hooks.
type apt struct {
	dir  string // root directory of the private apt's files
	plat platform
}

// newApt prepares a private apt in dir, and downloads the package list.
func newApt(ctx context.Context, o Options, dir string) (*apt, error) {
	plat, ok := platforms[runtime.GOARCH]
	if !ok || runtime.GOOS != "linux" {
		return nil, fmt.Errorf("fetch engine: no packages for %s/%s (hint: install MySQL or Percona Server >= 8.4, or specify an installation with %s)",
			runtime.GOOS, runtime.GOARCH, EnvBasedir)
	}
	for _, tool := range []string{"apt-get", "apt-config", "dpkg-deb"} {
		if _, err := exec.LookPath(tool); err != nil {
			return nil, fmt.Errorf(
				"fetch engine: this system has no %s (hint: install MySQL or Percona Server >= 8.4 "+
					"with your system's package manager, or specify an installation with %s)",
				tool, EnvBasedir)
		}
	}
	a := &apt{dir: dir, plat: plat}
	o.progress("reading the package list of Debian %s from this system's mirror", suite)
	var first error
	for _, mirror := range a.mirrors(ctx) {
		err := a.use(ctx, o, mirror)
		if err == nil {
			return a, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, cmp.Or(first, errNoMirror)
}

// use downloads the package list of a source, and fails unless that is Debian's archive.
func (a *apt) use(ctx context.Context, o Options, mirror source) error {
	keyring := mirror.SignedBy
	for _, k := range keyrings {
		if _, err := os.Stat(k); keyring == "" && err == nil {
			keyring = k
		}
	}
	if keyring == "" {
		return fmt.Errorf("fetch engine: Debian's archive keyring is missing (hint: install the package debian-archive-keyring)")
	}
	if err := a.write(mirror.line(suite, a.plat.debian, keyring)); err != nil {
		return err
	}
	if err := a.run(ctx, o, "update"); err != nil {
		return err
	}
	_, err := a.output(ctx, "--print-uris", "download", "libc6") // a vendor may have a suite of the same name
	return err
}

// mirrors finds the sources that may be the system's own Debian mirror.
func (a *apt) mirrors(ctx context.Context) []source {
	list, parts := "/etc/apt/sources.list", "/etc/apt/sources.list.d"
	out, err := exec.CommandContext(ctx, "apt-config", "shell",
		"LIST", "Dir::Etc::sourcelist/f", "PARTS", "Dir::Etc::sourceparts/d").Output()
	if err == nil {
		for line := range strings.Lines(string(out)) {
			k, v, _ := strings.Cut(strings.TrimSpace(line), "=")
			switch k {
			case "LIST":
				list = strings.Trim(v, "'")
			case "PARTS":
				parts = strings.Trim(v, "'")
			}
		}
	}
	return pickMirrors(readSources(list, parts), thisSystem().debianCodename())
}

// write creates the files of the private apt instance. The configuration file is later passed to
// apt with "-c". apt reads such a file after the system configuration, so the private settings take
// precedence.
func (a *apt) write(sourceLine string) error {
	for _, d := range []string{"state/lists/partial", "cache/archives/partial"} {
		if err := os.MkdirAll(filepath.Join(a.dir, d), 0o755); err != nil {
			return fmt.Errorf("prepare private apt: %w", err)
		}
	}
	files := map[string]string{
		"sources.list": sourceLine,
		"apt.conf":     a.config(),
		"state/status": a.pretendInstalled(),
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(a.dir, name), []byte(text), 0o644); err != nil {
			return fmt.Errorf("prepare private apt: %w", err)
		}
	}
	return nil
}

func (a *apt) config() string {
	var b strings.Builder
	for _, name := range []string{
		"APT::Update::Pre-Invoke", "APT::Update::Post-Invoke", "APT::Update::Post-Invoke-Success",
		"DPkg::Pre-Invoke", "DPkg::Post-Invoke", "DPkg::Pre-Install-Pkgs", "APT::Default-Release",
		"Acquire::IndexTargets::deb::DEP-11", "Acquire::IndexTargets::deb::DEP-11-icons",
		"Acquire::IndexTargets::deb::DEP-11-icons-small", "Acquire::IndexTargets::deb::DEP-11-icons-large",
		"Acquire::IndexTargets::deb::DEP-11-icons-hidpi", "Acquire::IndexTargets::deb::DEP-11-icons-large-hidpi",
		"Acquire::IndexTargets::deb::CNF", "Acquire::IndexTargets::deb::Contents-deb",
	} {
		fmt.Fprintf(&b, "#clear %s;\n", name)
	}
	set := func(name, value string) { fmt.Fprintf(&b, "%s \"%s\";\n", name, value) }
	set("Dir::State", filepath.Join(a.dir, "state"))
	set("Dir::State::status", filepath.Join(a.dir, "state/status"))
	set("Dir::Cache", filepath.Join(a.dir, "cache"))
	set("Dir::Etc::sourcelist", filepath.Join(a.dir, "sources.list"))
	for _, name := range []string{"sourceparts", "preferences", "preferencesparts", "trusted", "trustedparts"} {
		set("Dir::Etc::"+name, "/dev/null")
	}
	set("Debug::NoLocking", "1")
	set("APT::Install-Recommends", "0")
	set("APT::Get::Assume-Yes", "1")
	set("Acquire::Languages", "none")
	set("Acquire::Retries", "3")
	if os.Geteuid() == 0 {
		// Download as root, because apt's sandbox user may have no access to the cache directory.
		set("APT::Sandbox::User", "root")
	}
	return b.String()
}

// pretendInstalled returns a dpkg status file that lists perl as installed, so that apt does not
// download perl. The server package needs perl only for helper scripts that are not used here.
func (a *apt) pretendInstalled() string {
	var b strings.Builder
	for _, name := range []string{"perl", "perl-base"} {
		fmt.Fprintf(&b, "Package: %s\nStatus: install ok installed\nArchitecture: %s\nMulti-Arch: allowed\n"+
			"Version: 99\nMaintainer: nobody\nDescription: not needed\n\n", name, a.plat.debian)
	}
	return b.String()
}

// download fetches the Debian packages that t lists into the private apt's cache, and returns the
// paths of the .deb files. It includes their dependencies unless t.skipDeps is set.
func (a *apt) download(ctx context.Context, o Options, t Tree) ([]string, error) {
	args := []string{"--download-only", "install"}
	if t.SkipDeps {
		args = []string{"download"}
	}
	if err := a.run(ctx, o, append(args, t.Packages...)...); err != nil {
		return nil, err
	}
	debs, err := filepath.Glob(filepath.Join(a.dir, "cache/archives/*.deb"))
	if err != nil || len(debs) == 0 {
		return nil, fmt.Errorf("download %s: apt left no packages", strings.Join(t.Packages, ", "))
	}
	return debs, nil
}

// output runs apt-get and returns its standard output.
func (a *apt) output(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "apt-get", append([]string{"-c", filepath.Join(a.dir, "apt.conf"), "-q"}, args...)...)
	cmd.Dir = a.dir
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("run apt-get: %w: %s", err, lastLines(stderr.String(), 5))
	}
	return string(out), nil
}

// run runs apt-get. "apt-get update" fails if any package list cannot be downloaded.
func (a *apt) run(ctx context.Context, o Options, args ...string) error {
	args = append([]string{"-c", filepath.Join(a.dir, "apt.conf"), "-q", "-o", "APT::Update::Error-Mode=any"}, args...)
	cmd := exec.CommandContext(ctx, "apt-get", args...)
	cmd.Dir = filepath.Join(a.dir, "cache/archives") // "apt-get download" writes to the current directory
	cmd.Env = append(os.Environ(), "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return fmt.Errorf("run apt-get: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("run apt-get: %w", err)
	}
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		if size, ok := strings.CutPrefix(lines.Text(), "Need to get "); ok {
			o.progress("downloading %s", strings.TrimSuffix(size, "."))
		}
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("run apt-get: %w: %s (hint: check that this machine can reach its apt mirror, or use --tarball FILE)",
			err, lastLines(stderr.String(), 5))
	}
	return nil
}

// lastLines joins the last n lines of text for use in an error.
func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "; ")
}
