package settings

import (
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
)

func TestInheritedSecuritySettingsGetNotices(t *testing.T) {
	c, err := config.Default().Overlay(map[string]string{
		config.OptionKey("tls_ciphersuites"): "TLS_AES_256_GCM_SHA384", config.OptionKey("max_connect_errors"): "5", config.OptionKey("tls_version"): "TLSv1.3",
	})
	if got := unenforced(&c, false, true); err != nil || len(got) != 3 {
		t.Errorf("got %v, %v", got, err)
	}
	if got := unenforced(&c, true, true); len(got) != 1 {
		t.Errorf("with TLS passthrough: %v", got)
	}
}
