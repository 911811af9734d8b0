package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagMeanings has the meaning of each flag that several commands describe in their own words, as a
// pattern that every description must match. Choose another name for another meaning.
var flagMeanings = map[string]string{
	"accept":      `^[a-z]+_[a-z]+: |findings`,
	"base-port":   `port`,
	"cluster":     `^ID of the (original )?cluster`,
	"config":      `configuration file`,
	"data-dir":    `data directory`,
	"database":    `database`,
	"digest":      `whose digest begins`,
	"dir":         `directory`,
	"dry-run":     `without changing anything$`,
	"engine":      `MySQL.* directory|directory of a MySQL`,
	"faults":      `number of faults`,
	"faults-of":   `fault families`,
	"for":         `this long|^duration of`,
	"gtid":        `GTID set|this transaction`,
	"interval":    `refresh interval`,
	"key-dir":     `key`,
	"limit":       `this many|^number of|^length of`,
	"max-wait":    `^how long`,
	"members":     `^all members of`,
	"last":        `^period`,
	"name":        `^name of`,
	"nodes":       `^number of nodes`,
	"overwrite":   `discarding later changes|^replace the rule`,
	"program":     `^phxsql program that the nodes run`,
	"rate":        `per second`,
	"replace":     `ID of the member that (this node|the new host) replaces`,
	"buffer-pool": `^InnoDB buffer pool size`,
	"zone":        `^failure domain of`,
	"role":        `^(when joining: |role of the new member: )?voter, witness`,
	"seed":        `^admin address`,
	"series":      `series`,
	"set":         `key of the configuration file`,
	"sha256":      `SHA-256 checksum`,
	"since":       `^earliest (commit )?time`,
	"source":      `USER@HOST:PORT`,
	"table":       `table`,
	"tarball":     `binary tarball`,
	"timeout":     `maximum time|how long|after this time`,
	"tls-ca":      `^file with the CA`,
	"token-file":  `^file with an? (join|admin API) token`,
	"until":       `^latest (commit )?time`,
	"user":        `user name|account`,
	"wait":        `wait for the result|return when`,
	"workloads":   `^workloads to run`,

	"credentials-file": `^file with the access keys`,
	"from":             `^backup target`,
	"key-file":         `^key file`,
}

// visibleCommands returns the commands below cmd that the help shows.
func visibleCommands(cmd *cobra.Command) (list []*cobra.Command) {
	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			list = slices.Concat(list, []*cobra.Command{sub}, visibleCommands(sub))
		}
	}
	return list
}

// kindOf groups the types of flags as a user sees them.
func kindOf(f *pflag.Flag) string {
	switch typ := f.Value.Type(); {
	case f.Name == "replace": // an ID; a command that can ask the cluster also accepts a name
		return "member"
	case strings.HasPrefix(typ, "string"):
		return "text"
	case strings.Contains(typ, "int"), typ == "float64":
		return "number"
	default:
		return typ
	}
}

func TestFlagHasOneTypeAndMeaning(t *testing.T) {
	// These words are replaced by --accept, --engine, --database, --gtid and --yes.
	synonym := regexp.MustCompile(`^(force|allow|confirm|accept-|basedir$|schema$|gtids$)`)
	first := map[string]*pflag.Flag{}
	for _, cmd := range visibleCommands(newRoot(stdio{})) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Hidden {
				return
			}
			if first[f.Name] == nil {
				first[f.Name] = f
			}
			other, meaning := first[f.Name], flagMeanings[f.Name]
			switch {
			case synonym.MatchString(f.Name):
				t.Errorf("%s --%s: another flag has this meaning", cmd.CommandPath(), f.Name)
			case kindOf(f) != kindOf(other):
				t.Errorf("%s --%s has the type %s, but elsewhere %s", cmd.CommandPath(), f.Name, kindOf(f), kindOf(other))
			case meaning == "" && f.Usage != other.Usage:
				t.Errorf("%s --%s is %q, but elsewhere %q; rename it, or add it to flagMeanings", cmd.CommandPath(), f.Name, f.Usage, other.Usage)
			case !regexp.MustCompile(meaning).MatchString(f.Usage):
				t.Errorf("%s --%s is %q, which does not match its meaning %q", cmd.CommandPath(), f.Name, f.Usage, meaning)
			}
		})
		if strings.Contains(cmd.Use, "NODE") {
			t.Errorf("%s: the argument is called MEMBER", cmd.UseLine())
		}
	}
}

// A list is printed by its noun in the singular or the plural, with or without "list".
func TestListsBehaveAlike(t *testing.T) {
	root := newRoot(stdio{})
	for _, noun := range []string{"account", "alert", "backup", "member", "reader", "rule", "session", "token"} {
		want := commandAt(root, noun+" list").Flags() // commands share their flags if one is a copy of the other
		for _, line := range []string{noun, noun + "s", noun + "s list"} {
			cmd, rest, err := root.Find(strings.Fields(line))
			if err != nil || len(rest) > 0 || cmd.Flags() != want || cmd.Flag("output") == nil {
				t.Errorf("'phxsql %s' is not the list of %ss, or lacks -o: %v", line, noun, err)
			}
		}
	}
	cfg := node(t, &fakeNode{status: healthy()})
	for line, want := range map[string]string{"member": "node3", "accounts": "administrator", "tokens list": "4e5f6071", "token -o json": `"tokens"`} {
		if code, out, errOut := phxsql(t, "", append(strings.Fields(line), "--config", cfg)...); code != exitDone || !strings.Contains(out, want) {
			t.Errorf("%s: exit %d\n%s%s", line, code, out, errOut)
		}
	}
}

func TestExamplesAreValid(t *testing.T) {
	for _, cmd := range visibleCommands(newRoot(stdio{})) {
		for _, s := range snippets("```sh\n" + cmd.Example + "\n```") {
			for _, args := range invocations(s.text) {
				if err := checkInvocation(args, true); err != nil {
					t.Errorf("the example %s: %v", s.text, err)
				}
			}
		}
	}
}
