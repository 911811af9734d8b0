package archive

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// WebIdentity describes an object store role that the node assumes with an OpenID Connect token.
// The address of the token service has no default, so the token is only ever sent to an address
// that the operator has configured.
type WebIdentity struct {
	TokenFile, Role, Endpoint string
}

func (w WebIdentity) check() error {
	switch {
	case w.Endpoint == "":
		return hint.Add(errors.New("a web identity token is configured, but no token service"),
			"set AWS_ENDPOINT_URL_STS, or sts_endpoint in the credentials file")
	case !isServiceURL(w.Endpoint):
		return hint.Add(errors.New("the address of the token service is invalid"), "use https://HOST or https://HOST:PORT")
	}
	return nil
}

func (w WebIdentity) explain(err error) error {
	return hint.Add(fmt.Errorf("get credentials for the web identity from %s: %w", w.Endpoint, err),
		"check the token file, the role's trust policy and the token service")
}

// stsResponse is the result of AssumeRoleWithWebIdentity, or its error.
type stsResponse struct {
	Credentials struct {
		ID         string    `xml:"AccessKeyId"`
		Secret     string    `xml:"SecretAccessKey"`
		Session    string    `xml:"SessionToken"`
		Expiration time.Time `xml:"Expiration"`
	} `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
	Code    string `xml:"Error>Code"`
	Message string `xml:"Error>Message"`
}

// assume sends the token in w.TokenFile to the token service, and returns the temporary access keys
// that the service issues.
func (w WebIdentity) assume(ctx context.Context, transport http.RoundTripper) (keys AccessKeys, expires time.Time, err error) {
	text, err := readSmallFile(w.TokenFile)
	if err != nil {
		return keys, expires, err
	}
	token := strings.TrimSpace(string(text))
	if token == "" {
		return keys, expires, fmt.Errorf("%s is empty", w.TokenFile)
	}
	form := url.Values{
		"Action": {"AssumeRoleWithWebIdentity"}, "Version": {"2011-06-15"}, "RoleSessionName": {"phxsql"}, "WebIdentityToken": {token},
	}
	if w.Role != "" { // the role is optional, because some stores derive it from the token
		form.Set("RoleArn", w.Role)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.Endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return keys, expires, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	res, err := transport.RoundTrip(req) // use RoundTrip directly, so that no redirect is followed
	if err != nil {
		return keys, expires, err
	}
	defer res.Body.Close()
	var r stsResponse
	err = xml.NewDecoder(io.LimitReader(res.Body, maxRoleResponse)).Decode(&r)
	c := r.Credentials
	switch {
	case res.StatusCode != http.StatusOK:
		return keys, expires, fmt.Errorf("%s: %.300s", res.Status, strings.ReplaceAll(r.Code+" "+r.Message, token, "(token)"))
	case err != nil || c.ID == "" || c.Secret == "" || c.Expiration.IsZero():
		return keys, expires, errors.New("the response contains no credentials")
	}
	return AccessKeys{ID: c.ID, Secret: c.Secret, Session: c.Session}, c.Expiration, nil
}

// readSmallFile reads a file of at most maxKeysFile bytes.
func readSmallFile(path string) ([]byte, error) {
	st, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if st.Size() > maxKeysFile {
		return nil, fmt.Errorf("%s is too large", path)
	}
	return os.ReadFile(path)
}
