package archive

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAccessKeysAreParsedFromCredentialsFile(t *testing.T) {
	const both = "aws_access_key_id = A\r\naws_secret_access_key=S=/+\r\n"
	for name, c := range map[string]struct {
		text string
		want AccessKeys
	}{
		"one section":       {"[default]\n" + both, AccessKeys{ID: "A", Secret: "S=/+"}},
		"no section":        {"\ufeff# mine\n" + both + "aws_session_token = T\n", AccessKeys{ID: "A", Secret: "S=/+", Session: "T"}},
		"the default one":   {"[other]\naws_access_key_id = B\n[ default ]\n" + both, AccessKeys{ID: "A", Secret: "S=/+"}},
		"only another one":  {"[backup]\n" + both + "[x]\naws_access_key_id = B\n", AccessKeys{ID: "A", Secret: "S=/+"}},
		"special signs":     {"AWS_ACCESS_KEY_ID = \"A\"\naws_secret_access_key = a #b;%(c)s\\\nx = 1", AccessKeys{ID: `"A"`, Secret: `a #b;%(c)s\`}},
		"two headers":       {"[p]\naws_access_key_id = A\r[profile p]\raws_secret_access_key = S", AccessKeys{ID: "A", Secret: "S"}},
		"half of it":        {"aws_access_key_id = A", AccessKeys{}},
		"nothing at all":    {"", AccessKeys{}},
		"something else":    {"access: A", AccessKeys{}},
		"an empty password": {"aws_access_key_id = A\naws_secret_access_key =", AccessKeys{}},
	} {
		path := filepath.Join(t.TempDir(), "credentials")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := ReadAccessKeys(path)
		if c.want.Secret == "" {
			if err == nil || !strings.Contains(err.Error(), "contains none") {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		if err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "E")
	if got, err := ReadAccessKeys(""); err != nil || got.ID != "E" {
		t.Errorf("from the environment: %+v, %v", got, err)
	}
}

func TestMalformedCredentialsFileIsRefusedWithoutQuotingIt(t *testing.T) {
	for _, secret := range []string{"`hunter22", "hunter22\xe9", "S\n[hunter22"} {
		_, err := ReadAccessKeys(tempFile(t, "aws_access_key_id = A\naws_secret_access_key = "+secret))
		if err == nil || strings.Contains(err.Error(), "hunter22") {
			t.Errorf("%q: %v", secret, err)
		}
	}
}

func TestProfileSelectsAccessKeys(t *testing.T) {
	withoutAWSVariables(t)
	file := tempFile(t, "[default]\naws_access_key_id = D\naws_secret_access_key = S\n[profile p]\naws_access_key_id = P\naws_secret_access_key = S")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	for _, c := range []struct{ path, profile, want string }{
		{file, "p", "P"}, {file, "absent", "D"}, {"", "", "D"}, {"", "p", "P"}, {"", "absent", ""},
	} {
		t.Setenv("AWS_PROFILE", c.profile)
		if got, err := ReadAccessKeys(c.path); got.ID != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%+v: got %q, %v", c, got.ID, err)
		}
	}
}

func TestEndpointVariableSelectsStore(t *testing.T) {
	withoutAWSVariables(t)
	t.Setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1")
	store, err := Open("s3://vault", Options{CredentialsFile: tempFile(t, "aws_access_key_id = A\naws_secret_access_key = S")})
	if err != nil || store.(*bucket).Endpoint.Host != "127.0.0.1:1" {
		t.Errorf("got %+v, %v", store, err)
	}
}
