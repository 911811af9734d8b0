package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert/receiver"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

func alertCommand(std stdio) *cobra.Command {
	list := apiCommand(&cobra.Command{Use: "list", Short: "Show which URLs are set", Args: noArgs}, std.out,
		func(ctx context.Context, c *api.Client, _ []string) (api.AlertList, error) {
			return api.ListAlerts.Call(ctx, c)
		}, printAlerts)
	return collection("alert", "Send alerts to webhooks and a heartbeat URL", list, alertSetCommand(std), alertRemoveCommand(std), alertTestCommand(std))
}

func alertRemoveCommand(std stdio) *cobra.Command {
	var name string
	cmd := apiCommand(&cobra.Command{Use: "remove heartbeat|webhook", Short: "Stop calling a URL", Args: alertKindArg}, std.out,
		func(ctx context.Context, c *api.Client, args []string) (api.AlertList, error) {
			return api.SetAlert.Call(ctx, c, api.AlertRequest{Kind: args[0], Name: name, By: c.By})
		}, printAlerts)
	cmd.Flags().StringVar(&name, "name", "", "name of the webhook, if it is not the default one")
	return cmd
}

// alertKindArg does not quote a wrong argument, which may be the URL.
func alertKindArg(cmd *cobra.Command, args []string) error {
	if len(args) == 1 && (args[0] == api.AlertHeartbeat || args[0] == api.AlertWebhook) {
		return nil
	}
	return hint.Usage(cmd.CommandPath()+" takes one argument: heartbeat or webhook", "a URL is a secret, and is read from standard input")
}

func alertSetCommand(std stdio) *cobra.Command {
	var req api.AlertRequest
	var withSecret bool
	cmd := apiCommand(&cobra.Command{
		Use:   "set heartbeat|webhook",
		Short: "Set a URL, which is read from standard input",
		Long: `Set a URL for the whole cluster. It is read from standard input, stored encrypted, and never shown.

The heartbeat URL is called every minute while the cluster is healthy. A webhook gets a message
after a crash or a change of master, when a problem lasts or recurs, and when it has ended.`,
		Example: "  phxsql alert set webhook --cluster-name orders\n  phxsql alert set webhook --name oncall --with-secret",
		Args:    alertKindArg,
	}, std.out, func(ctx context.Context, c *api.Client, args []string) (api.AlertList, error) {
		req.Kind, req.By = args[0], c.By
		if err := readAlertSecrets(ctx, std, &req, withSecret); err != nil {
			return api.AlertList{}, err
		}
		return api.SetAlert.Call(ctx, c, req)
	}, printAlerts)
	f := cmd.Flags()
	f.StringVar(&req.Name, "name", "", "name of a further webhook, beside the default one")
	f.StringVar(&req.Format, "format", "", "format of the messages, if the URL's host does not tell: "+strings.Join(receiver.Formats(), ", "))
	f.StringVar(&req.Language, "language", "", "language of the messages: "+strings.Join(receiver.Languages(), " (default) or "))
	f.StringVar(&req.ClusterName, "cluster-name", "", "what the messages of all webhooks call the cluster (default: its members)")
	f.BoolVar(&withSecret, "with-secret", false, "also read a signing secret, integration key or token, from the second line")
	return cmd
}

// readAlertSecrets reads a request's URL and, if it is wanted, its secret.
func readAlertSecrets(ctx context.Context, std stdio, req *api.AlertRequest, withSecret bool) (err error) {
	if isTerminal(std.in) {
		if req.URL, err = askPassword(ctx, std, "URL: "); err == nil && withSecret {
			req.Secret, err = askPassword(ctx, std, "Secret: ")
		}
	} else {
		var b []byte
		b, err = io.ReadAll(io.LimitReader(std.in, 8*api.MaxAlertURL))
		req.URL, req.Secret, _ = strings.Cut(textfile.Trim(textfile.Decode(b)), "\n")
	}
	req.URL, req.Secret = textfile.Trim(req.URL), textfile.Trim(req.Secret)
	switch {
	case err != nil:
		return fmt.Errorf("read the URL: %w", err)
	case strings.ContainsRune(req.URL+req.Secret, utf8.RuneError):
		return hint.Usage("the URL or the secret is not UTF-8 text", "save it as UTF-8")
	case req.URL == "":
		return hint.Usage("standard input has no URL", "enter it at the prompt, or redirect a file")
	case withSecret && (req.Secret == "" || strings.Contains(req.Secret, "\n")):
		return hint.Usage("--with-secret needs exactly two lines on standard input", "give the URL, and then the secret")
	case !withSecret && req.Secret != "":
		return hint.Usage("standard input has more than one line", "if the second is the receiver's secret, add --with-secret")
	}
	return nil
}

func printAlerts(w io.Writer, list api.AlertList) error {
	if len(list.Alerts) == 0 {
		fmt.Fprintln(w, "no URL is set")
	}
	for _, a := range list.Alerts {
		fmt.Fprintf(w, "%s: set at %s by %s", api.AlertLabel(a.Kind, a.Name), a.Changed.Local().Format(time.DateTime), a.By)
		if a.Format != "" {
			fmt.Fprintf(w, "; format %s, language %s", a.Format, a.Language)
		}
		fmt.Fprintln(w)
	}
	if list.ClusterName != "" {
		fmt.Fprintf(w, "messages call the cluster %q\n", list.ClusterName)
	}
	return nil
}

func alertTestCommand(std stdio) *cobra.Command {
	var res api.AlertTest
	return apiCommand(&cobra.Command{
		Use:   "test",
		Short: "Call each URL once from each running member",
		Args:  noArgs,
		PostRunE: func(*cobra.Command, []string) error {
			if slices.ContainsFunc(res.Calls, func(c api.AlertCall) bool { return c.Failure != "" }) {
				return &exitError{exitFailed}
			}
			return nil
		},
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (_ api.AlertTest, err error) {
		res, err = api.TestAlerts.Call(ctx, c, api.AlertTestRequest{})
		return res, err
	}, func(w io.Writer, res api.AlertTest) error {
		for _, c := range res.Calls {
			fmt.Fprintf(w, "%s from %s: %s\n", api.AlertLabel(c.Kind, c.Name), c.Member, cmp.Or(c.Failure, "delivered"))
		}
		return nil
	})
}
