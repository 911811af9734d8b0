package archive

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// tokenService is a mock of the security token service (STS). It also acts as an object store that
// accepts only the most recently issued session token.
type tokenService struct {
	mu       sync.Mutex
	token    string // the only token that the service accepts
	sessions int
	requests int
}

func (s *tokenService) serve(w http.ResponseWriter, r *http.Request) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.URL.Path != "/sts" {
		if r.Header.Get("X-Amz-Security-Token") != fmt.Sprint("session-", s.sessions) {
			writeS3Error(w, http.StatusBadRequest, "ExpiredToken")
			return true
		}
		return false
	}
	s.requests++
	if token := r.PostFormValue("WebIdentityToken"); token != s.token || r.PostFormValue("Action") != "AssumeRoleWithWebIdentity" ||
		r.PostFormValue("RoleArn") != "role" {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<ErrorResponse><Error><Code>InvalidIdentityToken</Code><Message>%s is wrong</Message></Error></ErrorResponse>", token)
		return true
	}
	s.sessions++
	fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>
		<AccessKeyId>id</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>session-%d</SessionToken><Expiration>%s</Expiration>
		</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, s.sessions, time.Now().Add(time.Hour).Format(time.RFC3339))
	return true
}

// change calls f to modify the mock service, and returns the number of requests for credentials so
// far.
func (s *tokenService) change(f func()) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	return s.requests
}

func TestBucketAuthenticatesWithWebIdentity(t *testing.T) {
	for _, source := range []string{"environment", "file"} {
		t.Run(source, func(t *testing.T) {
			sts := &tokenService{token: "first"}
			server := httptest.NewServer(&fakeS3{newMemStore(), sts.serve})
			defer server.Close()
			dir := t.TempDir()
			write := func(name, text string) string {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
				return filepath.Join(dir, name)
			}
			open := func(endpoint string) (Store, error) {
				o, token := Options{RetryFor: time.Minute}, filepath.Join(dir, "token")
				env := map[string]string{
					"AWS_ACCESS_KEY_ID": "", "AWS_WEB_IDENTITY_TOKEN_FILE": token, "AWS_ROLE_ARN": "role", "AWS_ENDPOINT_URL_STS": endpoint,
				}
				if source == "file" {
					o.CredentialsFile, env = write("keys", "role_arn = role\nweb_identity_token_file = "+token+"\nsts_endpoint = "+endpoint), nil
				}
				for name, value := range env {
					t.Setenv(name, value)
				}
				return Open("s3://vault?region=here&endpoint="+server.URL, o)
			}
			if _, err := open(""); err == nil || !strings.Contains(err.Error(), "no token service") {
				t.Fatalf("without a token service: %v", err)
			}
			store, err := open(server.URL + "/sts")
			if err != nil {
				t.Fatal(err)
			}
			b := store.(*bucket)
			put := func(what string, requests int) {
				t.Helper()
				if err := store.Put(t.Context(), "a/b", []byte("x")); err != nil || sts.change(func() {}) != requests {
					t.Fatalf("%s: %v after %d requests, want %d", what, err, sts.change(func() {}), requests)
				}
			}
			write("token", "first\r\n")
			put("first use", 1)
			put("cached keys", 1)
			sts.change(func() { sts.token, sts.sessions = "second", sts.sessions+1 })
			write("token", "second")
			put("revoked session and rotated token", 2)
			sts.change(func() { sts.token = "third" })
			b.keys.role.renew = time.Now()
			put("failed renewal", 3)
			put("pause after it", 3)
			b.keys.role.expires, b.options.RetryFor = time.Now(), 0
			if err := store.Put(t.Context(), "a/b", nil); err == nil || !strings.Contains(err.Error(), "InvalidIdentityToken") ||
				strings.Contains(err.Error(), "second") {
				t.Errorf("expired keys and a refused token: %v", err)
			}
		})
	}
}
