package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// settingsCommands returns the subcommands of "config" that connect to the cluster.
func settingsCommands(io stdio) []*cobra.Command {
	return []*cobra.Command{configShowCommand(io), configSetCommand(io), configUnsetCommand(io), configHistoryCommand(io)}
}

func configShowCommand(io stdio) *cobra.Command {
	return apiCommand(&cobra.Command{
		Use:   "show [KEY]...",
		Short: "Show the cluster-wide settings",
		Long: `Show the settings that can be changed cluster-wide, with the values in effect on the node that
answers. FROM is the origin of a value: "cluster" is a cluster-wide value, which overrides the
members' configuration files, and "file" is that node's configuration file.

A KEY selects one setting, such as log.limit, or a section, such as backup.`,
	}, io.out, func(ctx context.Context, c *api.Client, keys []string) (api.SettingsResult, error) {
		res, err := api.GetSettings.Call(ctx, c)
		if err == nil && len(keys) > 0 {
			res.Settings, err = selectSettings(res.Settings, keys)
		}
		return res, err
	}, renderSettings)
}

// selectSettings returns the settings that have the given keys, or are in sections with those names.
func selectSettings(all []api.Setting, keys []string) (selected []api.Setting, err error) {
	for _, key := range keys {
		key = config.FullKey(key)
		found := slices.DeleteFunc(slices.Clone(all), func(s api.Setting) bool { return !strings.HasPrefix(s.Key+".", key+".") })
		switch {
		case len(found) > 0:
			selected = append(selected, found...)
		case config.IsShared(key):
			return nil, hint.Add(fmt.Errorf("%s has no cluster-wide value", key), "SHOW GLOBAL VARIABLES shows the value of a mysqld option")
		default:
			why, next := config.WhyNotShared(key)
			return nil, hint.Usage(key+": "+why, next)
		}
	}
	return selected, nil
}

func configSetCommand(io stdio) *cobra.Command {
	var keys []string
	return apiCommand(&cobra.Command{
		Use:   "set KEY VALUE [KEY VALUE]... | KEY=VALUE...",
		Short: "Change cluster-wide settings at run time",
		Long: `Change settings on all members at run time. The change is validated first and then committed
atomically through the replicated log. Each member applies it on reaching that log position,
including members that are down or join later. Cluster-wide values override the members'
configuration files. 'phxsql config show' lists the keys.`,
		Args: func(_ *cobra.Command, args []string) error {
			_, err := settingPairs(args)
			return err
		},
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.SettingsResult, error) {
		set, err := settingPairs(args)
		if err != nil {
			return api.SettingsResult{}, err
		}
		keys = slices.Collect(maps.Keys(set))
		res, err := api.ChangeSettings.Call(ctx, c, api.SettingsRequest{Set: set, By: c.By})
		return res, explainNewKey(err, keys)
	}, renderChanged(&keys))
}

// explainNewKey rewords the refusal of a key that this release knows. The master takes such a key for a
// misspelling, and suggests another setting. The error keeps its name and status.
func explainNewKey(err error, keys []string) error {
	refusal, ok := errors.AsType[*api.Error](err)
	if !ok {
		return err
	}
	for _, key := range keys {
		if config.IsShared(key) && strings.Contains(refusal.Reason, key+": unknown key") {
			explained := *refusal
			explained.Reason = key + ": the master's release of PhxSQL does not have this key"
			explained.Hint = "finish the upgrade first, or set the key in the files of the nodes that have the new program"
			return &explained
		}
	}
	return err
}

// settingPairs parses KEY VALUE or KEY=VALUE pairs. Keys never contain an equals sign.
func settingPairs(args []string) (map[string]string, error) {
	if len(args) > 0 && strings.Contains(args[0], "=") {
		var pairs []string
		for _, arg := range args {
			key, value, ok := strings.Cut(arg, "=")
			if !ok {
				return nil, hint.Usage(fmt.Sprintf("%q is not KEY=VALUE", arg), "use either KEY=VALUE or KEY VALUE for all settings")
			}
			pairs = append(pairs, key, value)
		}
		args = pairs
	}
	if len(args) == 0 || len(args)%2 != 0 {
		return nil, hint.Usage("config set requires pairs of a key and a value", "for example: phxsql config set log.limit 16GiB")
	}
	set := map[string]string{}
	for i := 0; i < len(args); i += 2 {
		if _, twice := set[args[i]]; twice {
			return nil, hint.Usage(args[i]+" is specified twice", "")
		}
		set[args[i]] = args[i+1]
	}
	return set, nil
}

func configUnsetCommand(io stdio) *cobra.Command {
	var keys []string
	return apiCommand(&cobra.Command{
		Use:   "unset KEY...",
		Short: "Remove cluster-wide settings, so that each member's configuration file applies",
		Long: `Remove cluster-wide settings, so that each member's configuration file applies. The output shows
one member's values; the others' files can differ.`,
		Args: checkArgs(cobra.MinimumNArgs(1)),
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.SettingsResult, error) {
		keys = args
		return api.ChangeSettings.Call(ctx, c, api.SettingsRequest{Unset: args, By: c.By})
	}, renderChanged(&keys))
}

func configHistoryCommand(std stdio) *cobra.Command {
	var all bool
	cmd := apiCommand(&cobra.Command{
		Use: "history", Short: "Show who changed which settings, and when", Args: noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.SettingsHistory, error) {
		return api.GetSettingsHistory.Call(ctx, c)
	}, func(w io.Writer, res api.SettingsHistory) error {
		if !all {
			res.Changes = withoutInternalKeys(res.Changes)
		}
		return renderHistory(w, res)
	})
	cmd.Flags().BoolVar(&all, "all", false, "include internal state, such as tokens and read-only mode; -o json always does")
	return cmd
}

// withoutInternalKeys removes internal state, such as tokens, from the history of the settings. A
// change that affects only internal keys is dropped entirely. The function modifies its argument.
func withoutInternalKeys(changes []api.SettingsChange) (kept []api.SettingsChange) {
	for _, c := range changes {
		maps.DeleteFunc(c.Set, func(key, _ string) bool { return slices.Contains(c.Internal, key) })
		c.Unset = slices.DeleteFunc(c.Unset, func(key string) bool { return slices.Contains(c.Internal, key) })
		if len(c.Set)+len(c.Unset) > 0 {
			kept = append(kept, c)
		}
	}
	return kept
}

// renderChanged returns a function that prints only the settings with the given keys. The API's
// response omits a mysqld option once the option is no longer set anywhere. A key that is missing
// from the response is therefore shown as "default".
func renderChanged(keys *[]string) func(io.Writer, api.SettingsResult) error {
	return func(w io.Writer, res api.SettingsResult) error {
		all := res.Settings
		res.Settings = nil
		for _, key := range slices.Sorted(slices.Values(*keys)) {
			s := api.Setting{Key: config.FullKey(key), From: "default"}
			if i := slices.IndexFunc(all, func(other api.Setting) bool { return other.Key == s.Key }); i >= 0 {
				s = all[i]
			}
			res.Settings = append(res.Settings, s)
		}
		return renderSettings(w, res)
	}
}

func renderSettings(w io.Writer, res api.SettingsResult) error {
	tw := newTable(w)
	fmt.Fprintln(tw, "KEY\tVALUE\tDEFAULT\tFROM\tCHANGED\tBY")
	for _, s := range res.Settings {
		changed := "-"
		if s.Changed != nil {
			changed = s.Changed.Local().Format(time.DateTime)
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", s.Key, s.Value, s.Default, s.From, changed, orDash(s.By))
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	for _, s := range res.Settings {
		if s.File != "" {
			fmt.Fprintf(w, "\n%s: this node's configuration file has %s, which is overridden\n", s.Key, s.File)
		}
	}
	if len(res.Waiting) > 0 {
		fmt.Fprintf(w, "\nnot yet confirmed by member %s\n", strings.Trim(fmt.Sprint(res.Waiting), "[]"))
	}
	return nil
}

func renderHistory(w io.Writer, res api.SettingsHistory) error {
	if len(res.Changes) == 0 {
		_, err := fmt.Fprintln(w, "no setting has been changed")
		return err
	}
	tw := newTable(w)
	fmt.Fprintln(tw, "CHANGED\tLOG POSITION\tBY\tCHANGE")
	for _, c := range res.Changes {
		var what []string
		for key, v := range c.Set {
			what = append(what, key+" = "+v)
		}
		for _, key := range c.Unset {
			what = append(what, key+" unset")
		}
		slices.Sort(what)
		fmt.Fprintf(tw, "%s\t%d\t%s\t%s\n", c.Time.Local().Format(time.DateTime), c.Instance, orDash(c.By), strings.Join(what, ", "))
	}
	return tw.Flush()
}
