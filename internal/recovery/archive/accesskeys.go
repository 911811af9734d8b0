package archive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// maxKeysFile is the maximum size of a credentials file in bytes.
const maxKeysFile = 1 << 20

// ReadAccessKeys reads object store credentials from a file in the AWS credentials format. It uses
// the [default] section, or the first section if there is no default. If path is empty, it reads
// the environment.
func ReadAccessKeys(path string) (AccessKeys, error) {
	if path == "" {
		return AccessKeys{
			ID: os.Getenv("AWS_ACCESS_KEY_ID"), Secret: os.Getenv("AWS_SECRET_ACCESS_KEY"), Session: os.Getenv("AWS_SESSION_TOKEN"),
			Web: WebIdentity{os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_ROLE_ARN"), os.Getenv("AWS_ENDPOINT_URL_STS")},
		}, nil
	}
	b, err := readSmallFile(path)
	if err != nil {
		return AccessKeys{}, fmt.Errorf("read the object store's access keys: %w", err)
	}
	k := parseAccessKeys(b)
	if !k.static() && k.Web.TokenFile == "" {
		return k, hint.Add(fmt.Errorf("read the object store's access keys: %s contains none", path),
			"it needs lines with aws_access_key_id = ... and aws_secret_access_key = ...")
	}
	return k, nil
}

func (k AccessKeys) static() bool { return k.ID != "" && k.Secret != "" }

func parseAccessKeys(b []byte) AccessKeys {
	sections := map[string]*AccessKeys{}
	first, section := "", ""
	lines := bufio.NewScanner(strings.NewReader(textfile.Decode(b)))
	for lines.Scan() {
		line := strings.TrimSpace(lines.Text())
		if strings.HasPrefix(line, "[") {
			section = strings.Trim(line, "[] ")
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok || strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") {
			continue
		}
		if len(sections) == 0 {
			first = section
		}
		if sections[section] == nil {
			sections[section] = &AccessKeys{}
		}
		value = strings.TrimSpace(value)
		switch strings.ToLower(strings.TrimSpace(key)) {
		case "aws_access_key_id":
			sections[section].ID = value
		case "aws_secret_access_key":
			sections[section].Secret = value
		case "aws_session_token":
			sections[section].Session = value
		case "web_identity_token_file":
			sections[section].Web.TokenFile = value
		case "role_arn":
			sections[section].Web.Role = value
		case "sts_endpoint":
			sections[section].Web.Endpoint = value
		}
	}
	if k := sections["default"]; k != nil {
		return *k
	}
	if k := sections[first]; k != nil {
		return *k
	}
	return AccessKeys{}
}

// keySource is a credentials.Provider that reads the access keys again for every request, so that
// rotated keys and session tokens take effect at once. It never contacts a metadata service. The S3
// client never calls it concurrently.
type keySource struct {
	path      string
	last      AccessKeys // the keys last read; used while the file is being replaced
	transport http.RoundTripper
	role      roleSession

	temporary atomic.Bool // the keys come from a web identity
	rejected  atomic.Bool // the store has rejected the session token
}

func newKeySource(path string, transport http.RoundTripper) (*keySource, error) {
	keys, err := ReadAccessKeys(path)
	switch {
	case err != nil, keys.static():
	case keys.Web.TokenFile != "":
		err = keys.Web.check()
	default:
		err = hint.Add(errors.New("no access keys for the object store are configured"),
			"specify a file with the keys in backup.credentials_file, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	return &keySource{path: path, last: keys, transport: transport}, err
}

func (s *keySource) IsExpired() bool { return true }

func (s *keySource) Retrieve() (credentials.Value, error) {
	if keys, err := ReadAccessKeys(s.path); err == nil {
		s.last = keys
	}
	keys := s.last
	s.temporary.Store(!keys.static())
	if !keys.static() {
		if s.rejected.Swap(false) {
			s.role.renew = time.Time{}
		}
		err := keys.Web.check()
		if err == nil {
			keys, err = s.role.get(context.Background(), keys.Web, s.transport)
		}
		if err != nil {
			return credentials.Value{}, err
		}
	}
	return credentials.Value{AccessKeyID: keys.ID, SecretAccessKey: keys.Secret, SessionToken: keys.Session, SignerType: credentials.SignatureV4}, nil
}

func (s *keySource) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return s.Retrieve()
}
