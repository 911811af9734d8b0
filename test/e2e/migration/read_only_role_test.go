package migration

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/identity"
)

// requireHiddenFromLook checks that the read-only API role "look" cannot see the given value. It
// requests every route that this role may use, on every node. No response to that role may contain
// the value. As a control, at least one response to an administrator must contain it.
func requireHiddenFromLook(t *testing.T, c *drill.Cluster, value string) {
	t.Helper()
	var created api.TokenResult
	testenv.EventuallyNil(t, "a token", func() error {
		out, err := c.Run(t.Context(), "token", "create", "--role", "look", "-o", "json")
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(out), &created)
	})
	token, err := identity.ParseAccess(created.Token)
	if err != nil {
		t.Fatal(err)
	}
	look := api.NewClient(nil, token.ClientConfig())
	defer look.Close()
	look.Token = token.String()
	visible := false
	for _, n := range c.Nodes {
		get := func(client *api.Client, path string) (status int, body string) {
			testenv.EventuallyNil(t, path, func() error {
				resp, err := api.Forward(t.Context(), client, []string{n.Admin}, http.MethodGet, &url.URL{Path: path}, nil)
				if err != nil {
					return err
				}
				defer resp.Body.Close()
				b, err := io.ReadAll(resp.Body)
				status, body = resp.StatusCode, string(b)
				return err
			})
			return status, body
		}
		testenv.Eventually(t, "the node knows the token", func() bool {
			status, _ := get(look, "/v1/caller")
			return status == http.StatusOK
		})
		for _, path := range pathsForLook(t) {
			if _, body := get(look, path); strings.Contains(body, value) {
				t.Errorf("%s on node %d shows %q to the role look:\n%s", path, n.ID, value, body)
			}
			_, body := get(c.API(), path)
			visible = visible || strings.Contains(body, value)
		}
	}
	if !visible {
		t.Errorf("no route shows %q to the administrator", value)
	}
}

func pathsForLook(t *testing.T) (paths []string) {
	t.Helper()
	var description struct {
		Paths map[string]map[string]struct {
			Role string `json:"x-role"`
		}
	}
	text, err := os.ReadFile("../../../docs/openapi.json")
	if err == nil {
		err = json.Unmarshal(text, &description)
	}
	if err != nil {
		t.Fatal(err)
	}
	for path, methods := range description.Paths {
		if role := methods["get"].Role; role == "look" || role == "open" {
			paths = append(paths, path)
		}
	}
	return paths
}
