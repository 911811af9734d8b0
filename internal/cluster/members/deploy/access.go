package deploy

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/access"
	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
)

// grantAccess writes the cluster's access file on this machine. It keeps a token that is still valid.
func (r *run) grantAccess(ctx context.Context) error {
	st, err := r.status(ctx)
	if err != nil {
		return err
	}
	tokens, err := host.ListTokens.Call(ctx, r.contact().conn, host.None{}, link.Streams{})
	if err != nil {
		return err
	}
	path, file, err := access.Locate(st.Cluster, r.machines[0].name)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(tokens.Tokens, func(t api.TokenInfo) bool { return t.ID == file.TokenID && t.State == api.TokenValid }) {
		req := api.TokenRequest{Role: api.StoredRole("admin"), Name: "deploy-" + strings.ToLower(rand.Text()[:6]), By: r.By}
		token, err := host.CreateToken.Call(ctx, r.contact().conn, req, link.Streams{})
		if err != nil {
			return err
		}
		file = access.File{Cluster: st.Cluster, TokenID: token.ID, Token: token.Token}
	}
	file.Addresses = nil
	for _, member := range st.Members {
		file.Addresses = append(file.Addresses, member.AdminAddr)
	}
	r.result.Access = path
	return file.Save(path)
}
