package migrate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// readOptions fills in what an operator has configured in the cluster.
func readOptions(ctx context.Context, c *api.Client, f *importer.Facts) error {
	res, err := api.GetSettings.Call(ctx, c)
	options := map[string]string{}
	f.Configured = map[string]bool{}
	for _, s := range res.Settings {
		if name, ok := strings.CutPrefix(s.Key, config.FullKey("mysqld.")); ok && s.From != "default" {
			options[name] = s.Value
			f.Configured[mysqld.NormalizeOption(name)] = true
		}
		f.RequiresTLS = f.RequiresTLS || (s.Key == "proxy.require_tls" && s.Value == "true")
	}
	_, required := mysqld.SplitSecureTransport(options)
	f.RequiresTLS = f.RequiresTLS || required
	return err
}

// adoptOptions gives the cluster the source's values of the options that the check has chosen.
func (i *Import) adoptOptions(ctx context.Context, c *api.Client, options map[string]string) error {
	if len(options) == 0 || slices.Contains(i.Accept, importer.AcceptOptions) {
		return nil
	}
	req := api.SettingsRequest{Set: map[string]string{}, By: c.By}
	for name, value := range options {
		req.Set[config.FullKey("mysqld."+name)] = value
	}
	if _, err := api.ChangeSettings.Call(ctx, c, req); err != nil {
		return hint.Add(fmt.Errorf("give the cluster the source server's options: %w", err),
			"set them with 'phxsql config set', or keep the cluster's values: --accept "+importer.AcceptOptions)
	}
	i.OnMessage("the cluster now has the source server's " + strings.Join(slices.Sorted(maps.Keys(options)), ", "))
	return nil
}
