package main

import (
	"runtime/debug"
	"testing"
)

func TestVersionIsDerivedFromBuildInfo(t *testing.T) {
	commit := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: "true"}}
	for want, bi := range map[string]debug.BuildInfo{
		"1.2.3":                             {Main: debug.Module{Version: "v1.2.3"}},
		"0.0.0-20261225120000-0123456789ab": {Main: debug.Module{Version: "v0.0.0-20261225120000-0123456789ab"}},
		"0123456789ab+changes":              {Main: debug.Module{Version: "(devel)"}, Settings: commit},
		"development":                       {Main: debug.Module{Version: "(devel)"}},
	} {
		if got := recordedVersion(&bi); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestVersionFlag(t *testing.T) {
	_, want, _ := phxsql(t, "", "version")
	if code, out, errOut := phxsql(t, "", "--version"); code != exitDone || out != want {
		t.Errorf("exit %d: %s%s", code, out, errOut)
	}
}
