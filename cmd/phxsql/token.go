package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func tokenCommand(std stdio) *cobra.Command {
	return collection("token", "Create, list and revoke join tokens and admin API tokens",
		tokenListCommand(std), tokenCreateCommand(std), tokenRevokeCommand(std))
}

func tokenCreateCommand(std stdio) *cobra.Command {
	var req api.TokenRequest
	var lifetime time.Duration
	var access string
	cmd := apiCommand(&cobra.Command{
		Use:   "create",
		Short: "Create a single-use join token or an admin API token",
		Long: `Create and print a single-use token with which a new node joins the cluster. The token is
exchanged for the cluster secret, so treat it like a password. It is shown only once; the
members store only what they need to verify it. --role voter, witness or learner restricts it to
that role.

With --access viewer, operator or admin, the token authenticates users and programs to the admin
API and cannot be used to join. viewer is read-only, operator also allows switchovers, restarts,
backups and the settings that cannot expose data, and admin allows everything. Only admin sees the
values of rows. The token is valid until it is revoked or its --lifetime has elapsed.`,
		Example: `  phxsql token create > token.txt
  phxsql token create --access viewer --name prometheus > phxsql.token`,
		Args: cobra.MatchAll(noArgs, func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("access") && api.AccessOf(access) == api.AccessOpen { // the request would create a join token
				return hint.Usage(fmt.Sprintf("--access is %q", access), "use viewer, operator or admin")
			}
			return nil
		}),
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.TokenResult, error) {
		req.Lifetime, req.By = api.Seconds(lifetime), c.By
		req.Role = api.StoredRole(cmp.Or(access, req.Role))
		if lifetime == 0 && api.AccessOf(req.Role) == api.AccessOpen {
			req.Lifetime = api.Seconds(time.Hour)
		}
		return api.CreateToken.Call(ctx, c, req)
	}, func(w io.Writer, res api.TokenResult) error {
		if api.AccessOf(res.Role) == api.AccessOpen {
			fmt.Fprintln(std.err, "token "+res.ID+" admits one "+cmp.Or(res.Role, "machine")+", until "+localTime(res.Expires))
		} else {
			fmt.Fprintf(std.err, "token %s, %s, has the role %s, until %s\n",
				res.ID, res.Name, api.DisplayRole(res.Role), cmp.Or(localTime(res.Expires), "it is revoked"))
		}
		_, err := fmt.Fprintln(w, res.Token)
		return err
	})
	cmd.Flags().DurationVar(&lifetime, "lifetime", 0, "validity period; for a join token, 1h by default and at most 168h")
	cmd.Flags().StringVar(&req.Role, "role", "", "role of the new member: voter, witness or learner (default: chosen when it joins)")
	cmd.Flags().StringVar(&access, "access", "", "create an admin API token with this access level: viewer, operator or admin")
	cmd.MarkFlagsMutuallyExclusive("role", "access")
	cmd.Flags().StringVar(&req.Name, "name", "", "name of an admin API token in actions.log")
	return cmd
}

func tokenListCommand(std stdio) *cobra.Command {
	return apiCommand(&cobra.Command{
		Use:   "list",
		Short: "List the tokens without their secret values",
		Long: `List the valid tokens, and those that became invalid within the last week. The token itself is
shown only when it is created.`,
		Args: noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.TokenList, error) {
		return api.ListTokens.Call(ctx, c)
	}, renderTokens)
}

func tokenRevokeCommand(std stdio) *cobra.Command {
	var recursive bool
	cmd := apiCommand(&cobra.Command{
		Use:     "revoke ID",
		Short:   "Revoke a token",
		Example: "  phxsql token list\n  phxsql token revoke 0a1b2c3d --recursive",
		Args:    oneArg,
	}, std.out, func(ctx context.Context, c *api.Client, args []string) (api.TokenInfo, error) {
		return api.RevokeToken.Call(ctx, c, api.RevokeRequest{ID: args[0], Recursive: recursive, By: c.By})
	}, renderRevocation)
	cmd.Flags().BoolVar(&recursive, "recursive", false, "also revoke the tokens that it has created, directly or through others")
	return cmd
}

func renderRevocation(w io.Writer, t api.TokenInfo) error {
	hints := map[string]string{api.TokenValid: "; --recursive revokes it", api.TokenUsed: "; whoever used it has the cluster secret"}
	var text strings.Builder
	fmt.Fprintf(&text, "token %s is %s\n", t.ID, t.State)
	for _, d := range t.Descendants {
		fmt.Fprintf(&text, "it has created token %s (%s), which is %s%s\n", d.ID, cmp.Or(d.Name, "join token"), d.State, hints[d.State])
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func renderTokens(w io.Writer, res api.TokenList) error {
	if len(res.Tokens) == 0 {
		_, err := fmt.Fprintln(w, "there are no tokens")
		return err
	}
	tw := newTable(w)
	fmt.Fprintln(tw, "ID\tROLE\tSTATE\tENDED\tEXPIRES\tCREATED\tBY\tNAME")
	for _, t := range res.Tokens {
		ended := "-"
		if t.Ended != nil {
			ended = localTime(*t.Ended)
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", t.ID, cmp.Or(api.DisplayRole(t.Role), "any"), t.State, ended,
			orDash(localTime(t.Expires)), localTime(t.Created), orDash(t.By), orDash(t.Name))
	}
	return tw.Flush()
}
