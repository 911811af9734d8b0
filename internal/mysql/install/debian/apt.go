package debian

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/mail"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
)

// ErrNoApt is returned on a system that is not Debian, or has no apt.
var ErrNoApt = errors.New("this system does not have Debian's apt")

// keyrings are the possible paths of Debian's archive keyring, newest layout first.
var keyrings = []string{
	"/usr/share/keyrings/debian-archive-keyring.pgp",
	"/usr/share/keyrings/debian-archive-keyring.gpg",
}

// Apt runs apt-get in isolation from the system's package management. It uses the system's mirror,
// proxies and credentials, but has its own package lists, cache and (nearly empty) list of
// installed packages. It takes no system locks and runs no system hooks.
type Apt struct {
	Dir      string // root directory of the private apt's files
	Arch     string // the architecture of the packages, which need not be this machine's
	OnDebian bool
	Codename string // this system's Debian release
	Printf   func(format string, args ...any)
}

// update downloads the package list, and verifies its signature.
func (a *Apt) update(ctx context.Context) error {
	if _, err := exec.LookPath("apt-get"); err != nil || !a.OnDebian {
		return ErrNoApt
	}
	a.Printf("reading the package list of Debian %s from this system's mirror", Suite)
	var first error
	for _, mirror := range a.mirrors(ctx) {
		err := a.use(ctx, mirror)
		if err == nil {
			return nil
		}
		first = cmp.Or(first, err)
	}
	return cmp.Or(first, errNoMirror)
}

// use downloads the package list of a source, and fails unless that is Debian's archive.
func (a *Apt) use(ctx context.Context, mirror source) error {
	keyring := mirror.SignedBy
	for _, k := range keyrings {
		if _, err := os.Stat(k); keyring == "" && err == nil {
			keyring = k
		}
	}
	if keyring == "" {
		return errors.New("verify the mirror: the package debian-archive-keyring is not installed")
	}
	if err := a.write(mirror.line(Suite, a.Arch, keyring)); err != nil {
		return err
	}
	if _, err := a.output(ctx, "update"); err != nil {
		return err
	}
	_, err := a.output(ctx, "--print-uris", "download", "libc6") // a vendor may have a suite of the same name
	return err
}

// mirrors finds the sources that may be the system's own Debian mirror.
func (a *Apt) mirrors(ctx context.Context) []source {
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
	return pickMirrors(readSources(list, parts), a.Codename)
}

// write creates the files of the private apt instance. The configuration file is later passed to
// apt with "-c". apt reads such a file after the system configuration, so the private settings take
// precedence.
func (a *Apt) write(sourceLine string) error {
	for _, d := range []string{"state/lists/partial", "cache/archives/partial"} {
		if err := os.MkdirAll(filepath.Join(a.Dir, d), 0o755); err != nil {
			return fmt.Errorf("prepare private apt: %w", err)
		}
	}
	files := map[string]string{
		"sources.list": sourceLine,
		"apt.conf":     a.config(),
		"state/status": a.pretendInstalled(),
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(a.Dir, name), []byte(text), 0o644); err != nil {
			return fmt.Errorf("prepare private apt: %w", err)
		}
	}
	return nil
}

func (a *Apt) config() string {
	var b strings.Builder
	for _, name := range []string{
		"APT::Update::Pre-Invoke", "APT::Update::Post-Invoke", "APT::Update::Post-Invoke-Success",
		"DPkg::Pre-Invoke", "DPkg::Post-Invoke", "DPkg::Pre-Install-Pkgs", "APT::Default-Release",
		"Acquire::IndexTargets::deb::DEP-11", "Acquire::IndexTargets::deb::DEP-11-icons",
		"Acquire::IndexTargets::deb::DEP-11-icons-small", "Acquire::IndexTargets::deb::DEP-11-icons-large",
		"Acquire::IndexTargets::deb::DEP-11-icons-hidpi", "Acquire::IndexTargets::deb::DEP-11-icons-large-hidpi",
		"Acquire::IndexTargets::deb::CNF", "Acquire::IndexTargets::deb::Contents-deb", "APT::Architectures",
	} {
		fmt.Fprintf(&b, "#clear %s;\n", name)
	}
	set := func(name, value string) { fmt.Fprintf(&b, "%s \"%s\";\n", name, value) }
	set("Dir::State", filepath.Join(a.Dir, "state"))
	set("Dir::State::status", filepath.Join(a.Dir, "state/status"))
	set("Dir::Cache", filepath.Join(a.Dir, "cache"))
	set("Dir::Etc::sourcelist", filepath.Join(a.Dir, "sources.list"))
	for _, name := range []string{"sourceparts", "preferences", "preferencesparts", "trusted", "trustedparts"} {
		set("Dir::Etc::"+name, "/dev/null")
	}
	set("APT::Architecture", a.Arch)
	set("APT::Architectures::", a.Arch)
	set("APT::Update::Error-Mode", "any")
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
func (a *Apt) pretendInstalled() string {
	var b strings.Builder
	for _, name := range []string{"perl", "perl-base"} {
		fmt.Fprintf(&b, "Package: %s\nStatus: install ok installed\nArchitecture: %s\nMulti-Arch: allowed\n"+
			"Version: 99\nMaintainer: nobody\nDescription: not needed\n\n", name, a.Arch)
	}
	return b.String()
}

// Resolve returns the current versions of the named packages.
func (a *Apt) Resolve(ctx context.Context, names []string, withDependencies bool) (List, error) {
	if err := a.update(ctx); err != nil {
		return List{}, err
	}
	verb := "download"
	if withDependencies {
		verb = "install"
	}
	uris, err := a.output(ctx, append([]string{"--print-uris", "-o", "Acquire::ForceHash=SHA256", verb}, names...)...)
	if err != nil {
		return List{}, err
	}
	packages, err := parseURIs(uris)
	if err != nil {
		return List{}, err
	}
	date, err := a.indexDate()
	return List{Date: date, Packages: packages}, err
}

// uriLine matches 'URI' NAME_VERSION_ARCH.deb SIZE SHA256:HASH.
var uriLine = regexp.MustCompile(`^'(?:\S*/(pool/\S+)|\S+)' ([^_/ ]+)_([^_/ ]+)_(\w+)\.deb (\d{1,12}) SHA256:([0-9a-f]{64})\s*$`)

// parseURIs reads the output of "apt-get --print-uris".
func parseURIs(text string) (packages []Package, err error) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "'") {
			continue
		}
		m := uriLine.FindStringSubmatch(line)
		if m == nil {
			_, entry, _ := strings.Cut(line, " ") // the URI may have a password
			return nil, fmt.Errorf("read the mirror's package list: invalid entry %q", entry)
		}
		p := Package{Name: m[2], Version: strings.ReplaceAll(m[3], "%3a", ":"), Arch: m[4], SHA256: m[6]}
		p.Size, _ = strconv.ParseInt(m[5], 10, 64) // the pattern matches only numbers
		if p.Path, err = url.PathUnescape(m[1]); err != nil {
			return nil, fmt.Errorf("read the mirror's package list: %w", err)
		}
		packages = append(packages, p)
	}
	if len(packages) == 0 {
		return nil, errors.New("read the mirror's package list: it is empty")
	}
	slices.SortFunc(packages, func(p, q Package) int { return strings.Compare(p.ID(), q.ID()) })
	return packages, nil
}

// indexDate returns the date of the signed index.
func (a *Apt) indexDate() (time.Time, error) {
	lists := os.DirFS(filepath.Join(a.Dir, "state/lists"))
	names, _ := fs.Glob(lists, "*Release") // the pattern is well-formed
	for _, name := range names {
		text, _ := fs.ReadFile(lists, name) // an unreadable file has no date
		for _, fields := range stanzas(string(text)) {
			if date, err := mail.ParseDate(fields["date"]); err == nil {
				return date.UTC(), nil
			}
		}
	}
	return time.Time{}, errors.New("read the mirror's package list: it has no date")
}

// Download completes the files of packages that Resolve has returned.
func (a *Apt) Download(ctx context.Context, s Store, packages []Package) error {
	packages = s.Missing(packages)
	if len(packages) == 0 {
		return nil
	}
	args := []string{"download"}
	for _, p := range packages {
		args = append(args, p.Name+"="+p.Version)
	}
	if err := a.run(ctx, s.Dir, onOutput(s.begin(packages, "this system's mirror")), args); err != nil {
		return err
	}
	if missing := s.Missing(packages); len(missing) > 0 {
		return fmt.Errorf("download %s with apt: %w", missing[0].Name, errChecksum)
	}
	return nil
}

// onOutput is a writer that discards its input, and is called for each write.
type onOutput func()

func (f onOutput) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// output runs apt-get and returns its standard output.
func (a *Apt) output(ctx context.Context, args ...string) (string, error) {
	var out strings.Builder
	err := a.run(ctx, a.Dir, &out, args)
	return out.String(), err
}

// run runs apt-get in a directory, to which "apt-get download" writes.
func (a *Apt) run(ctx context.Context, dir string, stdout io.Writer, args []string) error {
	cmd := exec.CommandContext(ctx, "apt-get", append([]string{"-c", filepath.Join(a.Dir, "apt.conf"), "-q"}, args...)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive")
	var stderr strings.Builder
	cmd.Stdout, cmd.Stderr = stdout, &stderr
	err := cmd.Run()
	switch {
	case err == nil:
		return nil
	case strings.Contains(stderr.String(), "No space left on device"), strings.Contains(stderr.String(), "enough free space"):
		return StoreError{syscall.ENOSPC}
	}
	return fmt.Errorf("run apt-get: %w: %s", err, display.Clip(strings.Join(strings.Fields(stderr.String()), " "), 600))
}
