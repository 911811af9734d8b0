package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// version is set when the program is built for release:
// -ldflags "-X main.version=1.2.3".
var version = ""

// buildVersion returns the release version if it is set, and otherwise the version that the Go
// toolchain recorded.
func buildVersion() string {
	if version != "" {
		return version
	}
	bi, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	return recordedVersion(bi)
}

// recordedVersion returns the module version from the build information. If there is no module
// version, it returns the Git commit. A build by 'go install MODULE@VERSION' records only the
// module version. Like a release version, the result has no leading "v".
func recordedVersion(bi *debug.BuildInfo) string {
	if v, ok := strings.CutPrefix(bi.Main.Version, "v"); ok {
		return v
	}
	var rev, dirty string
	for _, s := range bi.Settings {
		switch {
		case s.Key == "vcs.revision" && len(s.Value) >= 12:
			rev = s.Value[:12]
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = "+changes"
		}
	}
	if rev == "" {
		return "development"
	}
	return rev + dirty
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
