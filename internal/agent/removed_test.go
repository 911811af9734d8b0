package agent

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// removedSetting is a TLS option that the first releases accept as a cluster-wide setting.
const removedSetting = "engine.options.tls_ciphersuites"

// storeRemovedSetting stores removedSetting as such a release does, without a check.
func storeRemovedSetting(t *testing.T, ctx context.Context, n *node) {
	t.Helper()
	_, err := n.agent.settings.Change(ctx, func(*journal.Settings) (entry.Change, error) {
		return entry.Change{Set: map[string]string{removedSetting: "TLS_AES_256_GCM_SHA384"}}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// refusesClientsUntilSettingIsUnset checks a master that has started with removedSetting in its log.
func refusesClientsUntilSettingIsUnset(t *testing.T, ctx context.Context, n *node, db *sql.DB) {
	t.Helper()
	if err := db.PingContext(ctx); err == nil || !strings.Contains(err.Error(), "run 'phxsql config unset "+removedSetting+"'") {
		t.Errorf("a login with a setting that is not enforced: %v", err)
	}
	if st, err := n.client.Status(ctx); err != nil || !strings.Contains(fmt.Sprint(st.Members[0].Problems), problem.RemovedSetting) {
		t.Errorf("the status is %+v, %v", st, err)
	}
	if _, err := api.ChangeSettings.Call(ctx, n.client, api.SettingsRequest{Unset: []string{removedSetting}}); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "clients are admitted", func() bool { return db.PingContext(ctx) == nil })
}
