package arch

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// errorInventors are the directories whose errors the proxy sends to clients.
var errorInventors = []string{
	"internal/proxy/", "internal/replication/binlogserver/", "internal/cluster/verify/determinism/", "internal/cluster/settings/",
	"internal/cluster/failover/runaway/", "internal/mysql/systemschema/", "internal/mysql/credential/",
}

// inventedCode matches an error code that is assigned, or is the first argument of a call. It skips comparisons.
var inventedCode = regexp.MustCompile(`(?:[Cc]ode: +|\w\(|[^=!]= )wire\.(Code\w+)`)

// Libraries act on an error's code, so each code that mysqld has not produced must be compared with a single server.
func TestInventedErrorsAreListed(t *testing.T) {
	const page = "docs/internals/proxy-errors.md"
	numbers := map[string]string{}
	for _, m := range regexp.MustCompile(`(Code\w+) += (\d+)`).FindAllStringSubmatch(read(t, filepath.Join(root, "internal/mysql/wire/errorcode.go")), -1) {
		numbers[m[1]] = m[2]
	}
	var listed []string
	for _, cell := range regexp.MustCompile(`(?m)^\| [^|]+`).FindAllString(read(t, filepath.Join(root, page)), -1) {
		listed = append(listed, regexp.MustCompile(`\d+`).FindAllString(cell, -1)...)
	}
	found := 0
	for _, file := range files(t, ".go") {
		name, _ := filepath.Rel(root, file)
		if strings.HasSuffix(name, "_test.go") || !slices.ContainsFunc(errorInventors, func(dir string) bool { return strings.HasPrefix(name, dir) }) {
			continue
		}
		for _, m := range inventedCode.FindAllStringSubmatch(read(t, file), -1) {
			found++
			if code := m[1]; code != "CodeServerLost" && !slices.Contains(listed, numbers[code]) { // only statistics use that code
				t.Errorf("%s: add error %s (wire.%s) to %s", name, numbers[code], code, page)
			}
		}
	}
	if found == 0 {
		t.Error("no error code was found")
	}
}
