package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func tokenCommand(std stdio) *cobra.Command {
	return group("token", "Make, list and revoke tokens: for new members, and for the admin API", tokenCreateCommand(std), tokenListCommand(std), tokenRevokeCommand(std))
}

func tokenCreateCommand(std stdio) *cobra.Command {
	var req api.TokenRequest
	var lifetime time.Duration
	cmd := asked(&cobra.Command{
		Use:   "create",
		Short: "Print a token with which one new node may join, once, or one for the admin API",
		Long: `Print a token with which one new node may join, once. Who holds it gets the cluster's
secret: treat it as a password. It is shown this one time; the members keep only what
recognises it. With --role voter, witness or learner it is for a node of that role.

With --role look, operate or members it is for people and programs that ask the admin API,
and lets no node in: look reads, operate also runs the cluster (switchover, settings,
restarts, backups), members may do everything. It is good until it is revoked, or for
--lifetime.`,
		Example: `  phxsql token create > token.txt
  phxsql token create --role look --name prometheus > phxsql.token`,
		Args: noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.TokenResult, error) {
		req.Lifetime, req.By = api.Seconds(lifetime), whoAsks()
		if lifetime == 0 && api.AccessOf(req.Role) == api.AccessOpen {
			req.Lifetime = api.Seconds(time.Hour)
		}
		return c.CreateToken(ctx, req)
	}, func(w io.Writer, res api.TokenResult) error {
		if api.AccessOf(res.Role) == api.AccessOpen {
			fmt.Fprintln(std.err, "token "+res.ID+" lets one "+cmp.Or(res.Role, "machine")+" in, until "+localTime(res.Expires))
		} else {
			fmt.Fprintf(std.err, "token %s, %s, has the role %s, until %s\n", res.ID, res.Name, res.Role, cmp.Or(localTime(res.Expires), "it is revoked"))
		}
		_, err := fmt.Fprintln(w, res.Token)
		return err
	})
	cmd.Flags().DurationVar(&lifetime, "lifetime", 0, "how long it can be used; for a new node 1h if left out, at most 168h")
	cmd.Flags().StringVar(&req.Role, "role", "", "what the node shall be: voter, witness or learner; left out, 'phxsql join' says it. Or what the admin API allows: look, operate or members")
	cmd.Flags().StringVar(&req.Name, "name", "", "what a token for the admin API is called in actions.log")
	return cmd
}

// localTime is empty for no time.
func localTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format(time.DateTime)
}

func tokenListCommand(std stdio) *cobra.Command {
	return asked(&cobra.Command{
		Use:   "list",
		Short: "Show the tokens, without what it takes to use them",
		Long: `Show the tokens that can be used, and for a week those that cannot any more. A token
itself is shown only when it is made.`,
		Args: noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.TokenList, error) {
		return c.Tokens(ctx)
	}, renderTokens)
}

func tokenRevokeCommand(std stdio) *cobra.Command {
	return asked(&cobra.Command{
		Use:     "revoke ID",
		Short:   "Make a token void",
		Example: "  phxsql token list\n  phxsql token revoke 0a1b2c3d",
		Args:    oneArg,
	}, std.out, func(ctx context.Context, c *api.Client, args []string) (api.TokenInfo, error) {
		return c.RevokeToken(ctx, api.RevokeRequest{ID: args[0], By: whoAsks()})
	}, func(w io.Writer, t api.TokenInfo) error {
		_, err := fmt.Fprintf(w, "token %s is %s\n", t.ID, t.State)
		return err
	})
}

func renderTokens(w io.Writer, res api.TokenList) error {
	if len(res.Tokens) == 0 {
		_, err := fmt.Fprintln(w, "there are no tokens")
		return err
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "ID\tROLE\tSTATE\tENDED\tUNTIL\tMADE\tBY\tNAME")
	for _, t := range res.Tokens {
		ended := "-"
		if t.Ended != nil {
			ended = localTime(*t.Ended)
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", t.ID, cmp.Or(t.Role, "any"), t.State, ended, orDash(localTime(t.Expires)), localTime(t.Made), orDash(t.By), orDash(t.Name))
	}
	return tw.Flush()
}
