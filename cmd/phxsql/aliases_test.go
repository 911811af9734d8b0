package main

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
	"github.com/phxsql/phxsql/internal/harness/golden"
)

// sampleValues has, for each type of flag, a value that is no flag's default.
var sampleValues = map[string]string{
	"bool": "true", "duration": "7h0m0s", "float": "7", "int": "7", "uint": "7", "uint16": "7", "uints": "7",
	"string": "7MiB", "strings": "7MiB", "stringArray": "7MiB", "stringToString": "7=x",
}

// Every command and flag of the earlier releases is accepted, and sets a flag of the same type. The
// golden file shows what has a different name today.
func TestCommandLinesOfEarlierReleasesWork(t *testing.T) {
	var renames strings.Builder
	for line := range strings.Lines(readPage(t, "cmd/phxsql/testdata/earlier_commands.txt")) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		path, flags, _ := strings.Cut(line, ":")
		root := newRoot(stdio{})
		cmd, rest, err := root.Find(strings.Fields(path))
		if err != nil || len(rest) > 0 {
			t.Errorf("phxsql %s is no command: %v", path, err)
			continue
		}
		if now := currentName(root, cmd); now != path {
			fmt.Fprintf(&renames, "%s => %s\n", path, now)
		}
		for flag := range strings.FieldsSeq(flags) {
			name, kind, _ := strings.Cut(flag, "=")
			now, err := setFlag(cmd, name, kind)
			if err != nil {
				t.Errorf("phxsql %s %s: %v", path, name, err)
			} else if len(name) > 2 && name != now {
				fmt.Fprintf(&renames, "%s %s => %s\n", path, name, now)
			}
		}
	}
	golden.CompareFile(t, "testdata/earlier_commands.golden", renames.String())
}

// currentName returns the path of the visible command that does what cmd does.
func currentName(root, cmd *cobra.Command) string {
	name := "(help only)"
	for _, c := range visibleCommands(root) {
		if c.Short == cmd.Short && (cmd.Hidden || c == cmd) {
			name = strings.TrimPrefix(c.CommandPath(), "phxsql ")
		}
	}
	return name
}

// setFlag parses a flag with a value of the given type, and returns the flag that this has set.
func setFlag(cmd *cobra.Command, name, kind string) (string, error) {
	args := []string{name, sampleValues[kind]}
	if kind == "bool" {
		args = args[:1]
	}
	if err := cmd.ParseFlags(args); err != nil || cmd.Flags().NArg() > 0 {
		return "", fmt.Errorf("unparsed %q: %w", cmd.Flags().Args(), err)
	}
	f := cmd.Flag(strings.TrimLeft(name, "-"))
	if len(name) == 2 {
		f = cmd.Flags().ShorthandLookup(name[1:])
	}
	if accept, ok := f.Value.(*acceptValue); ok && slices.Contains(*accept.others, sampleValues[kind]) {
		return name, nil
	}
	if !strings.Contains(f.Value.String(), sampleValues[kind]) {
		return "", fmt.Errorf("the value is %s", f.Value)
	}
	return "--" + f.Name, nil
}

func TestEarlierAndCurrentSpellingsSendTheSameRequest(t *testing.T) {
	n := &fakeNode{}
	cfg := node(t, n, record(n, api.Promote), record(n, api.SetReadOnly), record(n, api.RunAudit), record(n, api.SetRuleMode))
	for _, c := range []struct {
		earlier, current string
		want             any
	}{
		{"promote 2 --accept-data-loss", "promote 2 --accept data_loss", api.PromoteRequest{Member: "2", AcceptDataLoss: true}},
		{"promote 2 --accept-data-loss --accept-data-loss=false", "promote 2", api.PromoteRequest{Member: "2"}},
		{"member remove --force-lose-majority 2", "members remove 2 --accept=quorum_loss", api.RemoveRequest{Member: "2", Force: true}},
		{"read-only off --force", "read-only off --accept split_brain", api.ReadOnlyRequest{Enabled: new(false), Force: true, By: operatorName()}},
		{"audit now --accept-master a.b", "check-consistency --trust-master a.b", api.AuditRequest{AcceptMaster: []string{"a.b"}}},
		{"rules count r", "rule count-only r", api.RuleModeRequest{RuleTarget: api.RuleTarget{Name: "r", By: operatorName()}, CountOnly: new(true)}},
		{"token create --role viewer", "token create --access viewer", api.TokenRequest{Role: "look", By: operatorName()}},
	} {
		for _, line := range []string{c.earlier, c.current} {
			n.request = nil
			code, _, errOut := phxsql(t, "", append([]string{"--config", cfg}, strings.Fields(line)...)...)
			if code != exitDone || !reflect.DeepEqual(n.request, c.want) {
				t.Errorf("%s: exit %d, request %+v, want %+v\n%s", line, code, n.request, c.want, errOut)
			}
		}
	}
}

// record returns a handler that stores the request in n, and responds with the zero value.
func record[Req, Res any](n *fakeNode, route api.Endpoint[Req, Res]) apiserver.Handler {
	return apiserver.Handle(route, func(_ context.Context, req Req) (res Res, err error) {
		n.request = req
		return res, nil
	})
}

func TestAcknowledgementOfAnotherRiskIsRefused(t *testing.T) {
	n := &fakeNode{}
	cfg := node(t, n)
	for line, want := range map[string]string{
		"member remove 2 --accept data_loss":           "the risk of this command is quorum_loss",
		"member remove 2 --accept":                     "needs an argument",
		"member remove 2 --force":                      "unknown flag",
		"promote 2 --accept data_loss,quorum_loss":     "the risk of this command is data_loss",
		"promote 2 --yes":                              "unknown flag",
		"token create --access voter":                  "use viewer, operator or admin",
		"token create --access=":                       "use viewer, operator or admin",
		"token create --access viewer --role operator": "[access role]",
	} {
		code, _, errOut := phxsql(t, "", append([]string{"--config", cfg}, strings.Fields(line)...)...)
		if code != exitUsage || !strings.Contains(errOut, want) || n.request != nil {
			t.Errorf("%s: exit %d, request %+v\n%s", line, code, n.request, errOut)
		}
	}
}
