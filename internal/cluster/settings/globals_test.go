package settings

import (
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
)

// SET GLOBAL is stored as a cluster setting. After a restart, that setting must give the variable
// the same value that SET GLOBAL gave it on the running server.
func TestSetGlobalIsConvertedToClusterSettings(t *testing.T) {
	now := config.Default()
	now.Engine.Options = map[string]string{"optimizer_switch": "mrr=off,mrr_cost_based=off"}
	for _, c := range []struct{ name, value, key, want string }{
		{"sql_mode", ",ANSI,,TRADITIONAL", "engine.options.sql_mode", "ANSI,TRADITIONAL"},
		{"optimizer_switch", "MRR=on,skip_scan=off", "engine.options.optimizer_switch", "mrr_cost_based=off,mrr=on,skip_scan=off"},
		{"optimizer_switch", "default", "engine.options.optimizer_switch", "default"},
		{"event_scheduler", "0", "engine.run_events", "false"},
		{"event_scheduler", "DISABLED", "engine.run_events", "DISABLED"},
		{"validate_password.policy", "2", "validate_password.policy", "STRONG"},
		{"validate_password.check_user_name", "on", "validate_password.check_user_name", "true"},
	} {
		if key := variableKey(c.name); key != c.key || settingValue(&now, key, c.value) != c.want {
			t.Errorf("%s = %s becomes %s = %s", c.name, c.value, key, settingValue(&now, key, c.value))
		}
	}
	req := api.SettingsRequest{Set: map[string]string{"engine.options.collation_server": "latin1_bin"}}
	followCollation(&req)
	if req.Set["engine.options.character_set_server"] != "latin1" {
		t.Errorf("a collation becomes %v", req.Set)
	}
}
