package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
)

func secretCommand(io stdio) *cobra.Command {
	create := &cobra.Command{
		Use:   "create FILE",
		Short: "Generate a cluster secret and write it to a new file",
		Args:  oneArg,
		RunE: func(_ *cobra.Command, args []string) error {
			s, err := identity.CreateSecret(args[0])
			if errors.Is(err, fs.ErrExist) {
				return hint.Usage(args[0]+" already exists", "a cluster secret is never overwritten: choose another file")
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(io.out, "%s contains a new secret (fingerprint %s): copy it to every member, readable only by its owner\n",
				args[0], s.Fingerprint())
			return nil
		},
	}
	status := apiCommand(&cobra.Command{
		Use:   "status",
		Short: "Show the fingerprints of the members' secrets and the next step of a rotation",
		Args:  noArgs,
	}, io.out, func(ctx context.Context, c *api.Client, _ []string) (secretStatus, error) {
		st, err := c.Status(ctx)
		return secretsIn(st), err
	}, renderSecrets)
	return group("secret", "Create the cluster secret and monitor its rotation", create, status)
}

// secretStatus is the progress of a rotation of the cluster secret.
type secretStatus struct {
	Members []memberSecrets `json:"members"`
	Next    string          `json:"next"` // the next step, as human-readable text
}

type memberSecrets struct {
	Name    string   `json:"name"`
	Secrets []string `json:"secrets"` // fingerprints of the member's cluster secrets; see api.MemberStatus
}

func secretsIn(st api.Status) secretStatus {
	res := secretStatus{Members: []memberSecrets{}}
	active := map[string]bool{}
	both := false
	unknown := ""
	for _, m := range st.Members {
		if m.Role == "" {
			continue // skip a former member
		}
		res.Members = append(res.Members, memberSecrets{m.DisplayName(), m.Secrets})
		if len(m.Secrets) == 0 || !m.Alive {
			unknown = m.DisplayName()
			continue
		}
		active[m.Secrets[0]] = true
		both = both || len(m.Secrets) > 1
	}
	switch {
	case unknown != "":
		res.Next = unknown + " is down: give it the secret files of the other members before it restarts"
	case len(active) > 1:
		res.Next = "the members are switching to the new secret; 'phxsql status' shows why a member is waiting"
	case both:
		res.Next = "all members present the same secret: if it is the new one, remove the file *" + identity.SecondSuffix + " on all of them"
	default:
		res.Next = "all members use the same secret"
	}
	return res
}

func renderSecrets(w io.Writer, res secretStatus) error {
	tw := newTable(w)
	fmt.Fprintln(tw, "MEMBER\tPRESENTS\tALSO ACCEPTS")
	for _, m := range res.Members {
		s := append(append([]string{}, m.Secrets...), "", "")
		fmt.Fprintf(tw, "%s\t%s\t%s\n", m.Name, orDash(s[0]), orDash(s[1]))
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w, res.Next)
	return err
}
