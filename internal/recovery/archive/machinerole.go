package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// The values of credential_source in a credentials file, as in the configuration of the AWS CLI.
const (
	sourceInstance  = "Ec2InstanceMetadata" // the role of an EC2 instance
	sourceContainer = "EcsContainer"        // EKS Pod Identity, or another agent with the same protocol
)

// The variables that select a service in the S3 library's provider.
const (
	webTokenVariable    = "AWS_WEB_IDENTITY_TOKEN_FILE"
	relativeURIVariable = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
	fullURIVariable     = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
)

// MachineRole describes a role that the platform has attached to the machine or the pod. Only a
// credentials file can request one. Like that of a WebIdentity, the service's address has no default.
type MachineRole struct {
	Source string // sourceInstance or sourceContainer
	// MetadataService is the address for sourceInstance. The variable of the AWS SDKs overrides it.
	MetadataService string
}

func (m MachineRole) endpoint() string {
	if m.Source == sourceContainer {
		return os.Getenv(fullURIVariable)
	}
	return strings.TrimSuffix(cmp.Or(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), m.MetadataService), "/")
}

func (m MachineRole) check() error {
	// The library's provider would prefer the services that these variables name.
	preferred := []string{webTokenVariable, relativeURIVariable}
	next := "EKS sets " + fullURIVariable + " in pods that start after their service account has a Pod Identity association"
	switch m.Source {
	case sourceContainer:
		if os.Getenv(relativeURIVariable) != "" {
			return hint.Add(errors.New("task roles of Amazon ECS are not supported"), "put access keys into the credentials file instead of credential_source")
		}
	case sourceInstance:
		if strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true") {
			return errors.New("credential_source requests the instance's role, but AWS_EC2_METADATA_DISABLED is true")
		}
		preferred = append(preferred, fullURIVariable)
		next = "set ec2_metadata_service_endpoint = http://HOST in the credentials file"
	default:
		return hint.Add(fmt.Errorf("unknown credential_source %q", m.Source), "use "+sourceInstance+" or "+sourceContainer)
	}
	for _, name := range preferred {
		if os.Getenv(name) != "" {
			return hint.Add(fmt.Errorf("credential_source = %s conflicts with the variable %s", m.Source, name), "remove one of them")
		}
	}
	if !isServiceURL(m.endpoint()) {
		return hint.Add(fmt.Errorf("credential_source = %s needs the address of the service", m.Source), next)
	}
	return nil
}

func (m MachineRole) assume(ctx context.Context, _ http.RoundTripper) (AccessKeys, time.Time, error) {
	client := &http.Client{
		Transport:     localTransport{},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	provider := credentials.IAM{Client: client, Endpoint: m.endpoint()}
	v, err := provider.RetrieveWithCredContext(&credentials.CredContext{Context: ctx})
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "" || v.Expiration.IsZero()) {
		err = errors.New("the response contains no credentials")
	}
	return AccessKeys{ID: v.AccessKeyID, Secret: v.SecretAccessKey, Session: v.SessionToken}, v.Expiration, err
}

func (m MachineRole) explain(err error) error {
	next := "check that the instance has a role; in a container, the hop limit of the metadata service must be at least 2"
	if m.Source == sourceContainer {
		next = "check the Pod Identity agent and the role's trust policy"
	}
	return hint.Add(fmt.Errorf("get credentials for the role from %s: %w", m.endpoint(), err), next)
}

// localTransport sends requests to a service on this machine. It uses no HTTP proxy, which would see
// the keys, and limits the size of responses.
type localTransport struct{}

func (localTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err == nil {
		res.Body = http.MaxBytesReader(nil, res.Body, maxRoleResponse)
	}
	return res, err
}
