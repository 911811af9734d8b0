package membership

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// A token without an expiry time stays valid until it is revoked.
func TestAdminTokenExpiryIsOptional(t *testing.T) {
	now := time.Now()
	for want, r := range map[string]tokenRecord{
		api.TokenValid:   {Role: "look"},
		api.TokenExpired: {Role: "look", Expires: now.AddDate(1, 0, 0)},
		api.TokenRevoked: {Role: "look", Revoked: now},
	} {
		if got := r.state(now.AddDate(10, 0, 0)); got != want {
			t.Errorf("%+v is %s, want %s", r, got, want)
		}
	}
}
