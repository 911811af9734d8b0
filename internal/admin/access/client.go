package access

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/identity"
)

// Client returns a client that presents the file's token. It does not open a connection yet.
func (f File) Client() (*api.Client, error) {
	return f.client(&Tunnel{ssh: f.SSH})
}

func (f File) client(tunnel *Tunnel) (*api.Client, error) {
	token, err := identity.ParseAccess(f.Token)
	if err != nil {
		return nil, err
	}
	c := api.NewClient(f.Addresses, token.ClientConfig())
	c.Token = token.String()
	if len(f.SSH.Destinations) > 0 {
		c.UseTunnel(tunnel)
	}
	return c, nil
}

// Check requests the cluster's status with the file.
func (f File) Check(ctx context.Context) error {
	tunnel := &Tunnel{ssh: f.SSH}
	defer tunnel.Close()
	c, err := f.client(tunnel)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Status(ctx)
	return err
}
