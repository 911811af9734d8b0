package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/platform/pki"
)

func importTrustCommand(io stdio) *cobra.Command {
	var flags sourceFlags
	cmd := apiCommand(&cobra.Command{
		Use:   "trust [FINGERPRINT...]",
		Short: "Accept another certificate of the source server",
		Long: `Accept another certificate of the source server, for an import or a standby that is replicating.
'phxsql import status' shows the fingerprint that the source presents. Compare it with the output of
'openssl x509 -noout -fingerprint -sha256 -in FILE' there.

Instead of fingerprints, specify --tls-ca or --tls. The new settings replace the earlier ones, if the
leader can log in with them.`,
		Example: `  phxsql import trust 5F:0C:...:9A
  phxsql import trust --tls-ca ca.pem`,
		Args: cobra.ArbitraryArgs,
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.FollowStatus, error) {
		s, err := flags.security()
		if err != nil {
			return api.FollowStatus{}, err
		}
		return api.TrustFollow.Call(ctx, c, api.FollowTrust{Fingerprints: args, TLS: s.TLS, CA: s.CA, By: c.By})
	}, renderTrusted)
	flags.tlsFlags(cmd)
	return cmd
}

func renderTrusted(w io.Writer, st api.FollowStatus) error {
	renderSecurity(w, st.Security)
	return nil
}

// renderSecurity prints how connections to the source server are protected.
func renderSecurity(w io.Writer, s *api.SourceTLS) {
	if s == nil {
		return
	}
	pins, _ := pki.ParsePins(s.Pins) // a connection reports the error
	how := "required; the source's certificate is not verified"
	switch {
	case s.CA != "":
		how = "required, with a certificate from the CA of --tls-ca"
	case s.TLS == string(endpoint.TLSOff):
		how = "off"
	case s.TLS == string(endpoint.TLSVerified):
		how = "required, with a certificate that the system trusts"
	case len(pins) > 0:
		how = "required; pinned to " + strings.Join(pins.Describe(), " and ")
	}
	fmt.Fprintln(w, "TLS: "+how)
	if slices.ContainsFunc(pins, pki.Pin.LacksCA) {
		fmt.Fprintln(w, "  the source does not present its CA, so a certificate with a new key is refused; --tls-ca accepts all from that CA")
	}
}
