package settings

import (
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

func TestInheritedSecuritySettingsGetNotices(t *testing.T) {
	c, err := config.Default().Overlay(map[string]string{
		config.OptionKey("tls_ciphersuites"): "TLS_AES_256_GCM_SHA384", config.OptionKey("max_connect_errors"): "5", config.OptionKey("tls_version"): "TLSv1.3",
	})
	var names []string
	for _, p := range unenforced(&c, true) {
		names = append(names, p.Name)
	}
	if want := []string{problem.RemovedSetting, problem.NotEnforced, problem.NotEnforced}; err != nil || !slices.Equal(names, want) {
		t.Errorf("got %v, %v", names, err)
	}
}
