package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// schemeS3 is the prefix of targets in an object store.
const schemeS3 = "s3://"

// defaultEndpoint is used if a target specifies no endpoint.
const defaultEndpoint = "https://s3.amazonaws.com"

// Bucket is a location in an S3-compatible object store.
type Bucket struct {
	Endpoint *url.URL
	Name     string
	Prefix   string // empty, or ends with a slash
	Region   string
	// Addressing is AddressingVirtual or AddressingPath. If it is empty, the endpoint determines
	// the addressing style.
	Addressing string
	// CAFile, if set, is the path of a PEM file with further CAs for the endpoint's certificate.
	CAFile string
	// AsOf, if set, selects the contents that the bucket had just before that time, for reading. It is
	// a whole second, because many stores record no fractions.
	AsOf time.Time
}

// The values of a target's addressing option.
const (
	AddressingVirtual = "virtual" // BUCKET.HOST/OBJECT
	AddressingPath    = "path"    // HOST/BUCKET/OBJECT
)

// Target is a parsed backup.target. Exactly one field is set.
type Target struct {
	Dir    string
	Bucket *Bucket
}

// ParseTarget parses backup.target without accessing the target.
func ParseTarget(target string) (Target, error) {
	if rest, ok := strings.CutPrefix(target, schemeS3); ok {
		b, err := parseS3(rest)
		return Target{Bucket: b}, err
	}
	if scheme, _, ok := strings.Cut(target, "://"); ok {
		return Target{}, hint.Add(fmt.Errorf("%q is not a supported backup target", scheme), "specify a directory, or s3://BUCKET/FOLDER?endpoint=https://HOST")
	}
	if !filepath.IsAbs(target) {
		return Target{}, hint.Add(fmt.Errorf("the directory %q is not an absolute path", target), "use an absolute path that is the same on all nodes")
	}
	return Target{Dir: filepath.Clean(target)}, nil
}

// LocateTarget completes an S3 target that has no endpoint with the endpoint and the region in the
// variables of the AWS SDKs. It returns any other target unchanged.
func LocateTarget(target string) string {
	u, err := url.Parse(target)
	if err != nil || !strings.HasPrefix(target, schemeS3) || u.Query().Get("endpoint") != "" {
		return target
	}
	options, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return target
	}
	endpoint := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	region := cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	changed := false
	if endpoint != "" && !strings.EqualFold(os.Getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), "true") {
		options.Set("endpoint", endpointUser.ReplaceAllString(endpoint, "$1"))
		changed = true
	}
	if region != "" && options.Get("region") == "" {
		options.Set("region", region)
		changed = true
	}
	if !changed {
		return target
	}
	u.RawQuery = strings.NewReplacer("%3A", ":", "%2F", "/").Replace(options.Encode())
	return u.String()
}

// endpointUser matches credentials in an endpoint, which are not used and must not be displayed.
var endpointUser = regexp.MustCompile(`^(\w+://)?.*@`)

// parseS3 reads BUCKET/FOLDER?endpoint=URL&region=NAME.
func parseS3(text string) (*Bucket, error) {
	u, err := url.Parse(schemeS3 + text)
	const form = "use s3://BUCKET/FOLDER; for stores other than Amazon S3, add ?endpoint=https://HOST:PORT"
	if err != nil {
		return nil, hint.Add(fmt.Errorf("read target: %w", err), form)
	}
	if u.User != nil {
		return nil, hint.Add(errors.New("the target contains a password, which would be visible to everyone"),
			"specify a file with the access keys in backup.credentials_file")
	}
	q, err := query(u, "endpoint", "region", "addressing", "ca_file", "as_of")
	if err != nil {
		return nil, err
	}
	p := &Bucket{Name: u.Host, Region: q.Get("region"), Addressing: q.Get("addressing"), CAFile: q.Get("ca_file")}
	if p.Name == "" {
		return nil, hint.Add(errors.New("the target has no bucket name"), form)
	}
	if p.Prefix = strings.Trim(u.Path, "/"); p.Prefix != "" {
		p.Prefix += "/"
	}
	endpoint := cmp.Or(q.Get("endpoint"), defaultEndpoint)
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	p.Endpoint, err = url.Parse(endpoint)
	if err != nil || p.Endpoint.Host == "" || (p.Endpoint.Scheme != "http" && p.Endpoint.Scheme != "https") || strings.Trim(p.Endpoint.Path, "/") != "" {
		return nil, hint.Add(fmt.Errorf("%q is not a valid object store endpoint", endpoint), form)
	}
	return p, cmp.Or(p.resolveAddressing(), p.checkCAFile(), p.parseAsOf(q["as_of"]))
}

func (b *Bucket) checkCAFile() error {
	switch {
	case b.CAFile == "":
	case !filepath.IsAbs(b.CAFile):
		return hint.Add(fmt.Errorf("ca_file %q is not an absolute path", b.CAFile), "use an absolute path that is the same on all nodes")
	case b.Endpoint.Scheme != "https":
		return hint.Add(errors.New("ca_file has no effect without TLS"), "use an endpoint that begins with https://")
	}
	return nil
}

func (b *Bucket) parseAsOf(values []string) error {
	if len(values) == 0 {
		return nil
	}
	if len(values) > 1 {
		return hint.Add(errors.New("the target has several times in as_of"), "use either that option or --as-of, once")
	}
	at, err := time.Parse(time.RFC3339, strings.ReplaceAll(values[0], " ", "+")) // a URL's plus sign is decoded as a space
	if err != nil || at.Unix() < 0 {
		return hint.Add(fmt.Errorf("as_of %q is not a valid time", values[0]), "use a time such as 2026-12-18T10:42:07Z")
	}
	b.AsOf = at.Truncate(time.Second)
	return nil
}

// TargetAsOf adds the option as_of to an S3 target.
func TargetAsOf(target string, at time.Time) (string, error) {
	u, err := url.Parse(target)
	if err != nil || !strings.HasPrefix(target, schemeS3) {
		return "", hint.Usage("only a bucket with versioning can be read as of a time", "specify the target as s3://BUCKET/FOLDER")
	}
	u.RawQuery = strings.TrimPrefix(u.RawQuery+"&as_of="+at.UTC().Format(time.RFC3339), "&")
	return u.String(), nil
}

// resolveAddressing validates the addressing option and applies the defaults for Tencent COS, which
// accepts only virtual-host addressing.
func (b *Bucket) resolveAddressing() error {
	host := strings.ToLower(b.Endpoint.Hostname())
	if service, ok := strings.CutSuffix(host, ".myqcloud.com"); ok {
		b.Addressing = cmp.Or(b.Addressing, AddressingVirtual)
		if region, ok := strings.CutPrefix(service, "cos."); ok {
			b.Region = cmp.Or(b.Region, region)
		}
	}
	switch {
	case b.Addressing != "" && b.Addressing != AddressingVirtual && b.Addressing != AddressingPath:
		return hint.Add(fmt.Errorf("unknown addressing style %q", b.Addressing), "use addressing=virtual or addressing=path")
	case b.Addressing == AddressingVirtual && net.ParseIP(host) != nil:
		return hint.Add(errors.New("virtual-host addressing needs a host name as the endpoint"), "use addressing=path with an IP address")
	}
	return nil
}

// query parses the options in a target's query string, and rejects unknown ones.
func query(u *url.URL, known ...string) (url.Values, error) {
	q, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("read target: %w", err)
	}
	for key := range q {
		if !slices.Contains(known, key) {
			return nil, hint.Add(fmt.Errorf("the target has an unknown option %q", key), "valid options are "+strings.Join(known, ", "))
		}
	}
	return q, nil
}

// NoKey is the value of backup.public_key that disables encryption.
const NoKey = "none"

// SecretKeyPrefix is the prefix of age secret keys.
const SecretKeyPrefix = "AGE-SECRET-KEY-"

// ParsePublicKeys parses backup.public_key: age keys, separated by commas or blanks, or NoKey.
func ParsePublicKeys(text string) ([]age.Recipient, error) {
	if text == NoKey {
		return nil, nil
	}
	const next = "'phxsql backup key' generates a key pair: use the public key, which begins with age1"
	fields := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
	if len(fields) == 0 {
		return nil, hint.Add(errors.New("no public key is specified"), next)
	}
	for _, f := range fields {
		if strings.HasPrefix(strings.ToUpper(f), SecretKeyPrefix) {
			return nil, hint.Add(errors.New("this is a secret key, which must not be stored in the cluster"), next)
		}
	}
	list, err := age.ParseRecipients(strings.NewReader(strings.Join(fields, "\n"))) //nolint:staticcheck // clusters have X25519 keys
	if err != nil {
		return nil, hint.Add(errors.New("this is not a public key"), next)
	}
	return list, nil
}
