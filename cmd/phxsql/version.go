package main

import (
	_ "embed"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// releaseName is the version of PhxSQL, from the file VERSION. The packages and the container image
// take their version from that file too.
//
//go:embed VERSION
var releaseName string

// version is set by 'make build' and the packaging scripts to the output of packaging/version:
// -ldflags "-X main.version=1.2.3+20261225120000.01234567".
var version = ""

// buildVersion returns the release number, followed by the Git commit if it is known. The result is
// for display only: members compare release.Current, and never this text.
func buildVersion() string {
	if version != "" {
		return version
	}
	v := strings.TrimSpace(releaseName)
	if bi, ok := debug.ReadBuildInfo(); ok {
		v += recordedCommit(bi)
	}
	return v
}

// pseudoVersion matches the time and hash of the commit in a Go module's pseudo-version.
var pseudoVersion = regexp.MustCompile(`\b(\d{14})-([0-9a-f]{8})`)

// recordedCommit returns the time and hash of the Git commit that this program was built from, as a
// version suffix such as "+20261225120000.01234567". The script packaging/version uses the same
// format. A build by 'go install MODULE@COMMIT' has no VCS information, so the commit is then taken
// from the module's pseudo-version. The result is "" if the commit is unknown.
func recordedCommit(bi *debug.BuildInfo) string {
	vcs := map[string]string{}
	for _, s := range bi.Settings {
		vcs[s.Key] = s.Value
	}
	var suffix string
	if at, err := time.Parse(time.RFC3339, vcs["vcs.time"]); err == nil {
		suffix = fmt.Sprintf("+%s.%.8s", at.UTC().Format("20060102150405"), vcs["vcs.revision"])
	} else if m := pseudoVersion.FindStringSubmatch(bi.Main.Version); m != nil {
		suffix = "+" + m[1] + "." + m[2]
	}
	if suffix != "" && vcs["vcs.modified"] == "true" {
		suffix += ".modified"
	}
	return suffix
}

func versionLine() string {
	return fmt.Sprintf("phxsql %s (%s, %s/%s)", buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

func versionCommand(io stdio) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  noArgs,
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprintln(io.out, versionLine())
			return err
		},
	}
}
