package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// maxKeysFile is the maximum size of a credentials file in bytes.
const maxKeysFile = 1 << 20

// ReadAccessKeys reads object store credentials from a file in the AWS credentials format. It uses
// the section that AWS_PROFILE names, or else [default], or else the first section. If path is
// empty, it reads the environment.
func ReadAccessKeys(path string) (AccessKeys, error) {
	if path == "" {
		return environmentKeys()
	}
	return readProfile(path, os.Getenv("AWS_PROFILE"), "default", firstSection)
}

// environmentKeys returns the credentials in AWS's variables. Without any, it reads the shared
// credentials file, but only if a variable names that file or a profile.
func environmentKeys() (AccessKeys, error) {
	k := AccessKeys{
		ID: os.Getenv("AWS_ACCESS_KEY_ID"), Secret: os.Getenv("AWS_SECRET_ACCESS_KEY"), Session: os.Getenv("AWS_SESSION_TOKEN"),
		Web: WebIdentity{os.Getenv(webTokenVariable), os.Getenv("AWS_ROLE_ARN"), cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"))},
	}
	path, profile := os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), os.Getenv("AWS_PROFILE")
	if k.usable() || (path == "" && profile == "") {
		return k, nil
	}
	return readProfile(cmp.Or(path, filepath.Join(os.Getenv("HOME"), ".aws", "credentials")), cmp.Or(profile, "default"))
}

// readProfile returns the first of the named sections that a credentials file has.
func readProfile(path string, names ...string) (AccessKeys, error) {
	b, err := readSmallFile(path)
	if err != nil {
		return AccessKeys{}, fmt.Errorf("read the object store's access keys: %w", err)
	}
	sections, err := parseProfiles(b)
	if err != nil {
		return AccessKeys{}, fmt.Errorf("read the object store's access keys in %s: %w", path, err)
	}
	where := ""
	for _, name := range names {
		if name == "" {
			continue
		}
		values, found := sections[name]
		k := keysOf(values)
		if strings.ContainsRune(k.ID+k.Secret+k.Session, utf8.RuneError) {
			return AccessKeys{}, hint.Add(fmt.Errorf("read %s: an access key is not UTF-8 text", path), "save the file as UTF-8")
		}
		if k.role() == role(k.Machine) && k.Web.Role != "" {
			return AccessKeys{}, hint.Add(fmt.Errorf("read %s: role_arn is not supported with credential_source", path),
				"remove role_arn, and give the machine's own role access to the bucket")
		}
		if k.usable() {
			return k, nil
		}
		if len(names) == 1 {
			where = " for the profile " + name
		}
		if found {
			break
		}
	}
	return AccessKeys{}, hint.Add(fmt.Errorf("read the object store's access keys: %s contains none%s", path, where),
		"it needs lines with aws_access_key_id = ... and aws_secret_access_key = ...")
}

func (k AccessKeys) static() bool { return k.ID != "" && k.Secret != "" }

func (k AccessKeys) usable() bool { return k.static() || k.role() != nil }

// role returns the source of temporary keys, or nil if the keys are static or missing.
func (k AccessKeys) role() role {
	switch {
	case k.static():
		return nil
	case k.Web.TokenFile != "":
		return k.Web
	case k.Machine.Source != "":
		return k.Machine
	}
	return nil
}

// firstSection is a further name of the first section in the result of parseProfiles. No header can
// have this name.
const firstSection = "\n"

// parseProfiles returns the values of each section that has any.
func parseProfiles(b []byte) (map[string]map[string]string, error) {
	file, err := ini.LoadSources(ini.LoadOptions{
		InsensitiveKeys: true, KeyValueDelimiters: "=", SkipUnrecognizableLines: true,
		IgnoreInlineComment: true, IgnoreContinuation: true, PreserveSurroundedQuote: true, // a secret can contain these characters
	}, []byte(textfile.Decode(b)))
	if err != nil {
		return nil, errors.New("a bracket or a quote is not closed, or a section has no name") // err can quote a secret
	}
	sections := map[string]map[string]string{}
	for _, section := range file.Sections() {
		name, values := strings.TrimPrefix(strings.TrimSpace(section.Name()), "profile "), section.KeysHash()
		if len(values) == 0 {
			continue
		}
		if sections[name] == nil {
			sections[name] = values
		}
		maps.Copy(sections[name], values) // [p] and [profile p] are one profile
		if sections[firstSection] == nil {
			sections[firstSection] = sections[name]
		}
	}
	return sections, nil
}

func keysOf(values map[string]string) AccessKeys {
	k := AccessKeys{ID: values["aws_access_key_id"], Secret: values["aws_secret_access_key"], Session: values["aws_session_token"]}
	k.Web = WebIdentity{TokenFile: values["web_identity_token_file"], Role: values["role_arn"], Endpoint: values["sts_endpoint"]}
	k.Machine.Source, k.Machine.MetadataService = values["credential_source"], values["ec2_metadata_service_endpoint"]
	return k
}

// keySource is a credentials.Provider that reads the access keys again for every request, so that
// rotated keys and session tokens take effect at once. The S3 client
// never calls it concurrently.
type keySource struct {
	path      string
	last      AccessKeys // the keys last read; used while the file is being replaced
	transport http.RoundTripper
	role      roleSession

	temporary atomic.Bool // the keys come from a role
	rejected  atomic.Bool // the store has rejected the session token
}

func newKeySource(path string, transport http.RoundTripper) (*keySource, error) {
	keys, err := ReadAccessKeys(path)
	switch {
	case err != nil, keys.static():
	case keys.role() != nil:
		err = keys.role().check()
	default:
		err = hint.Add(errors.New("no access keys for the object store are configured"),
			"specify a file with the keys in backup.credentials_file, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	return &keySource{path: path, last: keys, transport: transport}, err
}

func (s *keySource) IsExpired() bool { return true }

func (s *keySource) Retrieve() (credentials.Value, error) {
	if keys, err := ReadAccessKeys(s.path); err == nil && keys.usable() {
		s.last = keys
	}
	keys := s.last
	s.temporary.Store(!keys.static())
	if !keys.static() {
		if s.rejected.Swap(false) {
			s.role.renew = time.Time{}
		}
		var err error
		if keys, err = s.role.get(context.Background(), keys.role(), s.transport); err != nil {
			return credentials.Value{}, err
		}
	}
	return credentials.Value{AccessKeyID: keys.ID, SecretAccessKey: keys.Secret, SessionToken: keys.Session, SignerType: credentials.SignatureV4}, nil
}

func (s *keySource) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return s.Retrieve()
}
