package install

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// system holds the fields of os-release(5).
type system map[string]string

func parseSystem(osRelease string) system {
	s := system{}
	for line := range strings.Lines(osRelease) {
		if k, v, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			s[k] = strings.Trim(v, `"'`)
		}
	}
	return s
}

// thisSystem reads /etc/os-release. The result is empty if that file cannot be read.
func thisSystem() system {
	b, _ := os.ReadFile("/etc/os-release")
	return parseSystem(string(b))
}

// like reports whether the distribution has one of the given IDs, or is derived from such a
// distribution.
func (s system) like(ids ...string) bool {
	return slices.ContainsFunc(strings.Fields(s["ID"]+" "+s["ID_LIKE"]), func(id string) bool { return slices.Contains(ids, id) })
}

const (
	micromambaURL    = "https://github.com/mamba-org/micromamba-releases/releases/download/2.9.0-0/micromamba-linux-64.tar.bz2"
	micromambaSHA256 = "8761c382127e6363bd9e0a2451aa3ef90d071a79133f736e2f759a3bf13040dd"
)

// micromambaHint gives the commands that install micromamba.
func (s system) micromambaHint(arch, alternative string) string {
	if arch != "amd64" {
		return "install micromamba and repeat the command, or " + alternative
	}
	var commands []string
	switch {
	case s.like("debian", "ubuntu"):
		commands = append(commands, "sudo apt-get install -y curl bzip2")
	case s.like("rhel", "fedora"):
		commands = append(commands, "sudo dnf install -y /usr/bin/curl bzip2 tar")
	}
	commands = append(commands,
		"curl -fLo micromamba.tar.bz2 "+micromambaURL,
		"echo '"+micromambaSHA256+"  micromamba.tar.bz2' | sha256sum -c &&",
		"  sudo tar -xjf micromamba.tar.bz2 -C /usr/local bin/micromamba")
	return fmt.Sprintf("run these commands, then repeat this one:\n  %s\nAlternatively, %s", strings.Join(commands, "\n  "), alternative)
}

// hasLibrary reports whether a library is in the dynamic loader's default directories or in its cache.
func hasLibrary(ctx context.Context, name string) bool {
	for _, dir := range []string{"/usr/lib/" + platforms[runtime.GOARCH].triple, "/usr/lib64", "/usr/lib"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return true
		}
	}
	cached, _ := exec.CommandContext(ctx, "/sbin/ldconfig", "-p").Output() // a system may have no cache
	return slices.Contains(strings.Fields(string(cached)), name)
}

// libraryHint examines a program's error output. If the dynamic loader could not find a library
// that MySQL's generic tarball needs, libraryHint returns a hint for installing the library. It
// returns "" for other errors.
func (s system) libraryHint(output string) string {
	aio, numa := strings.Contains(output, "libaio.so.1: cannot open"), strings.Contains(output, "libnuma.so.1: cannot open")
	switch {
	case !aio && !numa:
		return ""
	case !s.like("debian", "ubuntu"):
		return " (hint: install the packages libaio and numactl-libs)"
	case numa:
		return " (hint: sudo apt-get install libnuma1)"
	}
	return " (hint: install the package libaio1. Since Ubuntu 24.04 and Debian 13, install libaio1t64 and run:" +
		" sudo ln -s libaio.so.1t64 /usr/lib/$(uname -m)-linux-gnu/libaio.so.1)"
}

// confinement returns the AppArmor profile that confines a child process. The arguments are the
// contents of /proc/PID/attr/current for the child and for its parent. The result is "" if the
// child merely inherited the parent's profile, as in a container, or if the profile is not
// enforced.
func confinement(child, parent string) string {
	profile, enforced := strings.CutSuffix(strings.TrimRight(child, "\n\x00"), " (enforce)")
	if !enforced || child == parent {
		return ""
	}
	return profile
}

// securityLabel returns the security label of a process, or "" if no security module is active.
// Unlike the list of AppArmor profiles, the label is readable without privileges.
func securityLabel(pid int) string {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/attr/current", pid))
	return string(b)
}

const appArmorHint = `disable the profile:
  sudo ln -s /etc/apparmor.d/usr.sbin.mysqld /etc/apparmor.d/disable/
  sudo apparmor_parser -R /etc/apparmor.d/usr.sbin.mysqld
If you have adapted it instead, specify the installation with ` + EnvBasedir + ` or 'phxsql setup --engine'`
