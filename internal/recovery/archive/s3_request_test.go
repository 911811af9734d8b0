package archive

import (
	"net/http"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
)

// lastRequest is a transport that records a request and sends nothing.
type lastRequest struct{ *http.Request }

func (l *lastRequest) RoundTrip(r *http.Request) (*http.Response, error) {
	l.Request = r
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Request: r}, nil
}

func TestUploadsUseConfiguredEndpointWithoutChunking(t *testing.T) {
	for _, endpoint := range []string{"http://store.invalid", "https://s3.eu-west-1.amazonaws.com", "https://s3.dualstack.eu-west-1.amazonaws.com"} {
		target, err := config.ParseTarget("s3://vault?region=eu-west-1&addressing=path&endpoint=" + endpoint)
		if err != nil {
			t.Fatal(err)
		}
		var last lastRequest
		store, err := openS3(*target.Bucket, withKeys(t, "me", "secret", RetryTransfer), &last)
		if err == nil {
			err = store.Put(t.Context(), "a", []byte("abc"))
		}
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(last.URL.String(), endpoint) || last.ContentLength != 3 || last.Header.Get("Content-Md5") == "" {
			t.Errorf("%s: %d bytes are sent to %s", endpoint, last.ContentLength, last.URL)
		}
	}
}
