package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func accountsCommand(io stdio) *cobra.Command {
	return collection("account", "Manage client accounts and the nodes' own passwords",
		accountsListCommand(io), accountsResetCommand(io), accountsRotateCommand(io))
}

func accountsRotateCommand(io stdio) *cobra.Command {
	return apiCommand(&cobra.Command{
		Use:   "rotate",
		Short: "Rotate the passwords of the nodes' own MySQL accounts",
		Long: `Rotate the passwords of the nodes' own MySQL accounts, without downtime. The
rotation is recorded in the replicated log, but the passwords are not: each node derives its own
from a number in the log and the cluster secret. Nodes can log in throughout. A member that is
down rotates its passwords when it returns. The command is safe to interrupt and repeat.

The accounts are phxsql_agent, phxsql_copy and the account with which mysqld replicates from its
node. Client accounts are not affected.`,
		Args: noArgs,
	}, io.out, func(ctx context.Context, c *api.Client, _ []string) (api.RotateResult, error) {
		return api.RotateAccounts.Call(ctx, c, api.RotateRequest{By: c.By})
	}, renderRotation)
}

func renderRotation(w io.Writer, res api.RotateResult) error {
	fmt.Fprintf(w, "new passwords on member %s\n", orDash(strings.Trim(fmt.Sprint(res.Done), "[]")))
	if len(res.Waiting) > 0 {
		fmt.Fprintf(w, "member %s has not rotated its passwords yet; it will once it is up and healthy\n", strings.Trim(fmt.Sprint(res.Waiting), "[]"))
	}
	return nil
}

func accountsListCommand(io stdio) *cobra.Command {
	return apiCommand(&cobra.Command{
		Use:   "list",
		Short: "List the client accounts",
		Args:  noArgs,
	}, io.out, func(ctx context.Context, c *api.Client, _ []string) (api.AccountList, error) {
		return api.ListAccounts.Call(ctx, c)
	}, renderAccounts)
}

func renderAccounts(w io.Writer, list api.AccountList) error {
	t := newTable(w)
	fmt.Fprintln(t, "USER\tHOST\tKIND")
	for _, a := range list.Accounts {
		kind := "account"
		if a.Admin {
			kind = "administrator"
		}
		if a.Locked {
			kind = "locked, or a role"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\n", orDash(a.User), a.Host, kind)
	}
	return t.Flush()
}

func accountsResetCommand(io stdio) *cobra.Command {
	var password passwordSource
	var admin bool
	cmd := apiCommand(&cobra.Command{
		Use:   "reset NAME",
		Short: "Reset the password of a client account",
		Long: `Reset the password of a client account and unlock the account. The command needs the cluster
secret and a master, but no MySQL login. If several accounts have the same name, specify
NAME@HOST. The password is read from a file or from standard input; otherwise it is generated
randomly, printed once and not stored. Open sessions continue. If MySQL no longer has the
account's authentication plugin, the account changes to caching_sha2_password.

While an import replicates, the command accepts only the password that the account has on the
source server. Without @HOST, it then applies to all accounts that have this name and password.`,
		Example: `  phxsql account reset app
  phxsql account reset app@10.0.0.% --password-file app.password
  phxsql account reset rescue --admin`,
		Args: oneArg,
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.ResetResult, error) {
		text, err := password.read(io.in)
		if err != nil {
			return api.ResetResult{}, err
		}
		st, err := api.GetFollowStatus.Call(ctx, c)
		importing := err == nil && st.State != api.FollowNone // any error is reported by the request below
		return api.ResetAccount.Call(ctx, c, api.ResetRequest{Account: args[0], Password: text, Admin: admin, FromSource: importing, By: c.By})
	}, renderReset)
	password.flags(cmd)
	cmd.Flags().BoolVar(&admin, "admin", false, "grant administrator privileges, and create the account if it does not exist")
	return cmd
}

func renderReset(w io.Writer, res api.ResetResult) error {
	for _, a := range append([]api.Account{res.Account}, res.Others...) {
		fmt.Fprintf(w, "account %s@%s has a new password\n", a.User, a.Host)
	}
	if res.Password != "" {
		fmt.Fprintf(w, "the password is shown only once: %s\n", res.Password)
	}
	return nil
}
