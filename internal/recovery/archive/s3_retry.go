package archive

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Values for Options.RetryFor.
const (
	// RetryTransfer is the retry period for long transfers. It is longer than a typical outage of
	// the store, so that such an outage does not abort a transfer that has run for hours.
	RetryTransfer = 10 * time.Minute
	// RetryInteractive is the retry period for commands whose user is waiting for the answer.
	RetryInteractive = 3 * time.Second
)

// The delays between attempts.
const (
	firstRetry   = 100 * time.Millisecond
	longestRetry = 5 * time.Second
)

// malformedRetries is how often a request is repeated if its response cannot be parsed. The response
// may have been cut off, but more likely the store will never send another.
const malformedRetries = 2

// attempt repeats a request until it succeeds, fails permanently, or has failed for RetryFor.
func (b *bucket) attempt(ctx context.Context, request func() error) error {
	err := request()
	deadline, backoff := time.Now().Add(b.options.RetryFor), retry.Backoff{Min: firstRetry, Max: longestRetry}
	retries := 0
	for (b.transient(err) || (isMalformed(err) && retries < malformedRetries)) && ctx.Err() == nil && time.Now().Before(deadline) {
		retries++
		b.options.OnRetry(err)
		if r, ok := errors.AsType[minio.ErrorResponse](err); ok && r.StatusCode < http.StatusInternalServerError && strings.Contains(r.Code, "Token") {
			b.keys.rejected.Store(true)
		}
		if retry.Sleep(ctx, backoff.Next()) == nil {
			err = request()
		}
	}
	if retries > 0 {
		b.options.OnRetry(nil)
	}
	if err == nil {
		b.authorized.Store(true)
	}
	return err
}

// transient reports whether repeating a request can help.
func (b *bucket) transient(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	if err == nil || untrusted || errors.Is(err, ErrNotFound) || errors.Is(err, errTooLarge) || errors.Is(err, errUnordered) {
		return false
	}
	r, answered := errors.AsType[minio.ErrorResponse](err)
	if !answered {
		return !isMalformed(err) && !errors.Is(err, errForeignVersions)
	}
	switch r.Code {
	case "ExpiredToken", "InvalidToken", "TokenRefreshRequired", "InvalidAccessKeyId", "SignatureDoesNotMatch":
		// The credentials may be invalid only briefly, during a key rotation. Retry if two
		// conditions hold: the store has accepted an earlier request, and a retry can get new
		// credentials from the credentials file or the token service.
		return b.authorized.Load() && (b.options.CredentialsFile != "" || b.keys.temporary.Load())
	case "RequestTimeout", "BadDigest", "IncompleteBody", "OperationAborted":
		return true
	}
	switch r.StatusCode {
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented, http.StatusInsufficientStorage:
		return false
	}
	return r.StatusCode >= http.StatusInternalServerError
}
