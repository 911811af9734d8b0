package archive

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// withoutAWSVariables hides the developer's own variables, which can name real services.
func withoutAWSVariables(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
}

func tempFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// roleService is a mock of the instance metadata service (version 2) and of the Pod Identity agent.
// It also acts as an object store that accepts only the most recently issued session token.
type roleService struct {
	sessions atomic.Int32
	broken   atomic.Bool
}

func (s *roleService) serve(w http.ResponseWriter, r *http.Request) bool {
	const roles = "/latest/meta-data/iam/security-credentials/"
	hasToken := r.Header.Get("X-Aws-Ec2-Metadata-Token") == "imds"
	switch path := r.URL.Path; {
	case strings.HasPrefix(path, "/vault"):
		if r.Header.Get("X-Amz-Security-Token") == fmt.Sprint("session-", s.sessions.Load()) {
			return false
		}
		writeS3Error(w, http.StatusBadRequest, "ExpiredToken")
	case s.broken.Load():
		fmt.Fprint(w, `{"Code": "Success"}`)
	case path == "/latest/api/token" && r.Method == http.MethodPut:
		fmt.Fprint(w, "imds")
	case path == roles && hasToken:
		fmt.Fprint(w, "backups")
	case path == roles+"backups" && hasToken, path == "/v1/credentials" && r.Header.Get("Authorization") == "pod":
		fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": "secret", "Token": "session-%d", "Expiration": %q}`,
			s.sessions.Add(1), time.Now().Add(time.Hour).Format(time.RFC3339))
	default:
		w.WriteHeader(http.StatusUnauthorized)
	}
	return true
}

func TestBucketAuthenticatesWithMachineRole(t *testing.T) {
	for _, source := range []string{sourceInstance, sourceContainer} {
		t.Run(source, func(t *testing.T) {
			withoutAWSVariables(t)
			service := &roleService{}
			server := httptest.NewServer(&fakeS3{newMemStore(), service.serve})
			defer server.Close()
			target := "s3://vault?region=here&endpoint=" + server.URL
			if source == sourceContainer {
				t.Setenv(fullURIVariable, server.URL+"/v1/credentials")
				t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", tempFile(t, "pod"))
			}
			if _, err := Open(target, Options{}); err == nil || !strings.Contains(err.Error(), "no access keys") {
				t.Fatalf("the role was not requested: %v", err)
			}
			file := tempFile(t, "credential_source = "+source+"\nec2_metadata_service_endpoint = "+server.URL+"/")
			store, err := Open(target, Options{CredentialsFile: file, RetryFor: time.Minute})
			if err != nil {
				t.Fatal(err)
			}
			b := store.(*bucket)
			put := func(what string, sessions int32) {
				t.Helper()
				if err := store.Put(t.Context(), "a/b", []byte("x")); err != nil || service.sessions.Load() != sessions {
					t.Fatalf("%s: %v after %d sessions, want %d", what, err, service.sessions.Load(), sessions)
				}
			}
			put("first use", 1)
			put("cached keys", 1)
			b.keys.role.renew = time.Now()
			put("renewal", 2)
			service.sessions.Add(1)
			put("revoked session", 4)
			service.broken.Store(true)
			b.keys.role.renew = time.Now()
			put("failed renewal", 4)
			b.keys.role.expires, b.options.RetryFor = time.Now(), 0
			if err := store.Put(t.Context(), "a/b", nil); err == nil || !strings.Contains(err.Error(), "get credentials for the role") {
				t.Errorf("expired keys and a broken service: %v", err)
			}
		})
	}
}

func TestMachineRoleNeedsUnambiguousConfiguration(t *testing.T) {
	const instance = "credential_source = Ec2InstanceMetadata\nec2_metadata_service_endpoint = http://127.0.0.1:1\n"
	for _, c := range []struct{ file, variable, want string }{
		{"credential_source = Ec2InstanceMetadata", "", "needs the address"},
		{"credential_source = EcsContainer", "", "needs the address"},
		{"credential_source = EcsContainer", relativeURIVariable, "ECS are not supported"},
		{"credential_source = Environment", "", "unknown credential_source"},
		{instance + "role_arn = other", "", "role_arn is not supported"},
		{instance, webTokenVariable, "conflicts with"},
		{instance, fullURIVariable, "conflicts with"},
		{instance, "AWS_EC2_METADATA_DISABLED", "AWS_EC2_METADATA_DISABLED"},
	} {
		withoutAWSVariables(t)
		if c.variable != "" {
			t.Setenv(c.variable, "true")
		}
		if _, err := newKeySource(tempFile(t, c.file), nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q with %s: %v", c.file, c.variable, err)
		}
	}
}
