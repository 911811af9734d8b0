package migrate

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestOldReleaseStopsImportBeforeCopy(t *testing.T) {
	member := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/status":
			_ = json.NewEncoder(w).Encode(api.Status{})
		case "/v1/follow/check":
			w.WriteHeader(http.StatusConflict)
			_ = json.NewEncoder(w).Encode(api.ErrorBody{Error: api.Refused("old_release", "member 3 is too old", "")})
		default:
			t.Errorf("the import has continued with %s", r.URL.Path)
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	defer member.Close()
	c := api.NewClient([]string{member.Listener.Addr().String()}, member.Client().Transport.(*http.Transport).TLSClientConfig)
	err := new(Import).load(t.Context(), c, &Result{})
	if e, refused := errors.AsType[*api.Error](err); !refused || e.Name != "old_release" {
		t.Errorf("got %v", err)
	}
}
