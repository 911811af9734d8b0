package main

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func caCommand(std stdio) *cobra.Command {
	return apiCommand(&cobra.Command{
		Use:   "ca",
		Short: "Print the CA certificate with which MySQL clients verify the nodes",
		Long: `Print the certificate of the cluster's certificate authority (CA), in PEM format. MySQL clients
verify every node with it. During a rotation of the cluster secret, the output has both CAs.

The command is refused if the node that answers presents a certificate from another CA, such as
that of proxy.tls_cert.`,
		Example: "  phxsql ca > ca.pem\n  mysql -h db1 -u app -p --ssl-mode=VERIFY_IDENTITY --ssl-ca=ca.pem",
		Args:    noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.CA, error) {
		return api.GetCA.Call(ctx, c)
	}, func(w io.Writer, ca api.CA) error {
		_, err := io.WriteString(w, ca.PEM)
		return err
	})
}
