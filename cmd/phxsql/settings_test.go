package main

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestConfigShowSelectsKeys(t *testing.T) {
	cfg := node(t, &fakeNode{settings: api.SettingsResult{Settings: []api.Setting{
		{Key: "engine.options.sql_mode"}, {Key: "log.keep"}, {Key: "log.keep_for"}, {Key: "log.limit"},
	}}})
	for _, c := range []struct {
		keys       string
		code, rows int
		want       string
	}{
		{"log.keep", exitDone, 1, "log.keep "},
		{"log", exitDone, 3, "log.limit"},
		{"mysqld.sql-mode log.limit", exitDone, 2, "engine.options.sql_mode"},
		{"log.limti", exitUsage, 0, `did you mean "log.limit"?`},
		{"node.id", exitUsage, 0, "per-node setting"},
		{"mysqld.long_query_time", exitFailed, 0, "has no cluster-wide value"},
	} {
		code, out, errOut := phxsql(t, "", append([]string{"config", "show", "--config", cfg}, strings.Fields(c.keys)...)...)
		if code != c.code || max(0, strings.Count(out, "\n")-1) != c.rows || !strings.Contains(out+errOut, c.want) {
			t.Errorf("%s: exit %d\n%s%s", c.keys, code, out, errOut)
		}
	}
}

// The first reason is that of a master with release 1.2.
func TestKeyOfNewerReleaseIsNotCalledMisspelled(t *testing.T) {
	for _, c := range []struct{ key, reason, want string }{
		{"proxy.balancer_wait", `unknown key (did you mean "proxy.drain_wait"?)`, "the master's release"},
		{"proxy.balancer_wait", "is negative", "is negative"},
		{"proxy.drain_wiat", `unknown key (did you mean "proxy.drain_wait"?)`, "did you mean"},
	} {
		err := explainNewKey(api.Refused("invalid", c.key+": "+c.reason, ""), []string{"log.limit", c.key})
		if !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.key, err, c.want)
		}
	}
}
