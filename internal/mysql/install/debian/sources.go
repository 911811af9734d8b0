package debian

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// source is one "deb" entry of the system's apt sources.
type source struct {
	URI        string
	Suite      string
	Components []string
	SignedBy   string // an absolute path, or empty
}

// errNoMirror is returned if the system's apt sources list no Debian archive.
var errNoMirror = errors.New("find a Debian mirror in the system's apt sources: there is none")

// parseList reads the one-line format of sources.list(5):
//
//	deb [ option=value ... ] uri suite component ...
//
// Lines that are not understood are skipped, as they cannot be used.
func parseList(text string) []source {
	var out []source
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		rest, ok := strings.CutPrefix(strings.TrimSpace(line), "deb")
		if !ok || rest == "" || !strings.ContainsAny(rest[:1], " \t[") {
			continue
		}
		rest = strings.TrimSpace(rest)
		var s source
		if strings.HasPrefix(rest, "[") {
			options, after, ok := strings.Cut(rest[1:], "]")
			if !ok {
				continue
			}
			s.SignedBy = listOption(options, "signed-by")
			rest = after
		}
		f := strings.Fields(rest)
		if len(f) < 3 {
			continue
		}
		s.URI = f[0]
		s.Suite = f[1]
		s.Components = f[2:]
		out = append(out, s)
	}
	return out
}

func listOption(options, name string) string {
	for o := range strings.FieldsSeq(options) {
		if k, v, ok := strings.Cut(o, "="); ok && strings.EqualFold(k, name) {
			return keyringPath(v)
		}
	}
	return ""
}

// parseDeb822 reads the stanza format of sources.list(5). A stanza yields one source for each
// combination of its URIs and suites.
func parseDeb822(text string) []source {
	var out []source
	for _, fields := range stanzas(text) {
		if !slices.Contains(strings.Fields(fields["types"]), "deb") || isNo(fields["enabled"]) {
			continue
		}
		for uri := range strings.FieldsSeq(fields["uris"]) {
			for suite := range strings.FieldsSeq(fields["suites"]) {
				out = append(out, source{
					URI: uri, Suite: suite,
					Components: strings.Fields(fields["components"]),
					SignedBy:   keyringPath(fields["signed-by"]),
				})
			}
		}
	}
	return out
}

// stanzas splits deb822 text into maps keyed by lowercase field name. A line that starts with
// whitespace continues the previous field, and '#' starts a comment.
func stanzas(text string) []map[string]string {
	var out []map[string]string
	var cur map[string]string
	last := ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		switch {
		case strings.TrimSpace(line) == "":
			cur, last = nil, ""
		case strings.HasPrefix(line, "#"):
		case line[0] == ' ' || line[0] == '\t':
			if cur != nil && last != "" {
				cur[last] += "\n" + strings.TrimSpace(line)
			}
		default:
			name, value, ok := strings.Cut(line, ":")
			if !ok {
				continue
			}
			if cur == nil {
				cur = map[string]string{}
				out = append(out, cur)
			}
			last = strings.ToLower(strings.TrimSpace(name))
			cur[last] = strings.TrimSpace(value)
		}
	}
	return out
}

func isNo(v string) bool {
	return slices.Contains([]string{"no", "false", "without", "off", "disable"}, strings.ToLower(v))
}

// keyringPath returns the value of apt's signed-by option if the value is the path of a single
// keyring. For fingerprints and inline keys it returns "", which selects the default keyring.
func keyringPath(v string) string {
	if strings.HasPrefix(v, "/") && !strings.ContainsAny(v, ", \n") {
		return v
	}
	return ""
}

// readSources reads a sources.list file and a sources.list.d directory; either
// may be absent.
func readSources(list, parts string) []source {
	var out []source
	if b, err := os.ReadFile(list); err == nil {
		out = append(out, parseList(string(b))...)
	}
	files, _ := filepath.Glob(filepath.Join(parts, "*")) // the pattern is well-formed
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			continue
		}
		switch filepath.Ext(f) {
		case ".list":
			out = append(out, parseList(string(b))...)
		case ".sources":
			out = append(out, parseDeb822(string(b))...)
		}
	}
	return out
}

// pickMirrors returns the apt sources that may serve the main Debian archive, the most likely first. They
// have the component "main" and a suite such as "stable", without "-updates" or "-security", but so do
// many vendors' repositories. The parameter codename is this system's Debian release, or empty on other
// distributions.
func pickMirrors(sources []source, codename string) (mirrors []source) {
	suites := []string{"stable", "oldstable", "testing", "unstable", "sid", codename}
	for _, s := range sources {
		if !slices.Contains(suites, s.Suite) || !slices.Contains(s.Components, "main") ||
			strings.HasPrefix(s.URI, "cdrom:") || strings.ContainsAny(s.URI, "\"\n") {
			continue
		}
		if !slices.ContainsFunc(mirrors, func(m source) bool { return m.URI == s.URI }) {
			mirrors = append(mirrors, s)
		}
	}
	// A source with a key of its own is trusted only if no source names Debian's key.
	if slices.ContainsFunc(mirrors, source.hasDebianKey) {
		mirrors = slices.DeleteFunc(mirrors, func(s source) bool { return s.SignedBy != "" && !s.hasDebianKey() })
	}
	slices.SortStableFunc(mirrors, func(a, b source) int { return a.rank() - b.rank() })
	return mirrors
}

func (s source) hasDebianKey() bool {
	return strings.HasPrefix(filepath.Base(s.SignedBy), "debian-archive-")
}

// rank is lower for a source that is more likely to be Debian's.
func (s source) rank() int {
	switch {
	case s.hasDebianKey():
		return 0
	case s.SignedBy != "":
		return 3
	case filepath.Base(s.URI) == "debian":
		return 1
	}
	return 2
}

// line returns a sources.list entry for another suite on the same mirror.
func (s source) line(suite, arch, keyring string) string {
	return fmt.Sprintf("deb [arch=%s signed-by=%s] %s %s main\n", arch, keyring, s.URI, suite)
}
