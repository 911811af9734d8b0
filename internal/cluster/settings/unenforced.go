package settings

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Security settings that cannot be enforced are refused when they are set. However, they can come from an
// earlier release, a backup or an import.

// cipherAccountsEvery is how often the master looks for accounts with REQUIRE CIPHER.
const cipherAccountsEvery = 30 * time.Second

// watchCipherAccounts maintains Shared.requiresCipher until ctx is canceled.
func (k optionKeeper) watchCipherAccounts(ctx context.Context) {
	const query = "SELECT COUNT(*) > 0 FROM mysql.user WHERE ssl_cipher <> ''"
	for range retry.Every(ctx, cipherAccountsEvery) {
		var found bool
		if last := k.loop.Last(); last != nil && last.Serves() {
			if err := k.o.Server.QueryRow(ctx, "find accounts with REQUIRE CIPHER", query, &found); err != nil {
				k.o.Logger.Debug("accounts not listed", telemetry.KeyError, err)
				continue
			}
		}
		k.requiresCipher.Store(found)
	}
}

// Unenforced returns a problem or a notice for each security setting that does not have its effect on this node.
func (sh *Shared) Unenforced() []api.Problem {
	return unenforced(sh.Now(), sh.requiresCipher.Load())
}

func unenforced(c *config.Config, requiresCipher bool) (notices []api.Problem) {
	removed := config.RemovedOptions(c.Engine.Options, config.EditOfCluster)
	for _, f := range removed {
		notices = append(notices, api.Problem{Name: problem.RemovedSetting, Reason: "it refuses clients, because " + f.Key + " " + f.Reason, Hint: f.Hint})
	}
	for _, f := range config.Unenforced(c.Engine.Options) {
		if !slices.ContainsFunc(removed, func(r config.Fault) bool { return r.Key == f.Key }) {
			notices = append(notices, api.Problem{Name: problem.NotEnforced, Reason: f.Key + " is not supported: " + f.Reason, Hint: f.Hint})
		}
	}
	if requiresCipher {
		notices = append(notices, api.Problem{Name: problem.NotEnforced,
			Reason: "an account has REQUIRE CIPHER, which mysqld compares with the node's cipher instead of the client's",
			Hint:   "see the column ssl_cipher of mysql.user; use REQUIRE SSL, and restrict all clients with tls_version and ssl_cipher"})
	}
	return notices
}
