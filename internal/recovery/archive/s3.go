package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// AccessKeys authenticate requests to an object store. If ID or Secret is empty, temporary keys are
// obtained with Web or Machine.
type AccessKeys struct {
	ID, Secret, Session string
	Web                 WebIdentity
	Machine             MachineRole
}

// s3Page is the largest number of names that a store returns for one listing request.
const s3Page = 1000

// bucket is a Store that uses the S3 API.
type bucket struct {
	config.Bucket
	client     *minio.Client
	keys       *keySource
	timeout    baseTimeout
	options    Options
	authorized atomic.Bool // set once the store has accepted a request
	unordered  atomic.Bool // whether a listing has been out of order; see listInOrder
	// versioned is set once a write has created a version. Unlike a query of the bucket's setting, this
	// needs no permission, and notices a change at once.
	versioned atomic.Bool
}

func openS3(p config.Bucket, o Options, transport http.RoundTripper) (Store, error) {
	keys, err := newKeySource(o.CredentialsFile, transport)
	if err != nil {
		return nil, err
	}
	lookup := map[string]minio.BucketLookupType{config.AddressingVirtual: minio.BucketLookupDNS, config.AddressingPath: minio.BucketLookupPath}
	transport = listingFilter{countingTransport{transport, o.Requests}}
	c, err := minio.New(p.Endpoint.Host, &minio.Options{
		Creds: credentials.New(keys), Secure: p.Endpoint.Scheme == "https", Region: p.Region,
		BucketLookup: lookup[p.Addressing], Transport: transport, MaxRetries: 1, // disable the client's retries, because bucket.attempt retries requests itself
	})
	if err == nil {
		err = s3utils.CheckValidBucketName(p.Name)
	}
	if err != nil {
		return nil, fmt.Errorf("open object store: %w", err)
	}
	// Use a dual-stack (IPv4 and IPv6) endpoint only if the operator has configured one. By
	// default, the S3 client rewrites every Amazon endpoint to its dual-stack form.
	c.SetS3EnableDualstack(strings.Contains(p.Endpoint.Host, ".dualstack."))
	if o.OnRetry == nil {
		o.OnRetry = func(error) {}
	}
	b := &bucket{Bucket: p, client: c, keys: keys, timeout: baseTimeout(defaultTimeout), options: o}
	if !p.AsOf.IsZero() {
		return newPastBucket(b)
	}
	return b, nil
}

var errBucketTimeout = errors.New("the object store does not respond in time")

// do sends a request that transfers up to size bytes, with a time limit for each attempt.
func (b *bucket) do(ctx context.Context, verb, name string, size int, request func(context.Context) error) error {
	return b.attempt(ctx, func() error {
		ctx, cancel := b.timeout.bound(ctx, size, errBucketTimeout)
		defer cancel()
		return b.wrapError(ctx, verb, name, request(ctx))
	})
}

func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	err := b.put(ctx, name, data)
	if b.refused(err) {
		// A bucket with a lock refuses the repetition of a write whose response was lost.
		if stored, readErr := b.Get(ctx, name); readErr == nil && bytes.Equal(stored, data) {
			return nil
		}
	}
	return err
}

// refused reports whether the store has understood a request, and does not allow it. Stores have no
// common error code for a locked object.
func (b *bucket) refused(err error) bool {
	r, answered := errors.AsType[minio.ErrorResponse](err)
	return answered && r.StatusCode/100 == 4 && r.StatusCode != http.StatusNotFound && !b.transient(err)
}

func (b *bucket) put(ctx context.Context, name string, data []byte) error {
	shared := parallelUploads * len(data) // concurrent uploads share the bandwidth
	return b.do(ctx, "write", name, shared, func(ctx context.Context) error {
		written, err := b.client.PutObject(ctx, b.Name, b.Prefix+name, bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{
			ContentType: "application/octet-stream", SendContentMd5: true, DisableMultipart: true,
			// Disable the SHA-256 payload signature. Over plain HTTP, it makes the client use
			// aws-chunked encoding, which Alibaba OSS rejects. The signed Content-MD5 header
			// protects the content instead.
			DisableContentSha256: true,
		})
		if isPermanent(written.VersionID) {
			b.versioned.Store(true)
		}
		return err
	})
}

func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	data, _, err := b.get(ctx, "read", name, "")
	return data, err
}

// get reads a version of an object, or the current one if versionID is empty.
func (b *bucket) get(ctx context.Context, verb, name, versionID string) (data []byte, info minio.ObjectInfo, err error) {
	err = b.do(ctx, verb, name, MaxObject, func(ctx context.Context) error {
		body, described, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.Name, b.Prefix+name, minio.GetObjectOptions{VersionID: versionID})
		if err != nil {
			return err
		}
		defer body.Close()
		info = described
		if data, err = io.ReadAll(io.LimitReader(body, MaxObject+1)); len(data) > MaxObject {
			return errTooLarge
		}
		return err
	})
	return data, info, err
}

func (b *bucket) List(ctx context.Context, folder, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		last := after // the name of the last object yielded; a retry resumes the listing after it
		err := b.attempt(ctx, func() error {
			return b.listInOrder(ctx, folder, last, func(o Object) bool {
				last = o.Name
				return yield(o, nil)
			})
		})
		if err != nil {
			yield(Object{}, err)
		}
	}
}

func (b *bucket) list(ctx context.Context, folder, after string, yield func(Object) bool) error {
	options := minio.ListObjectsOptions{Prefix: b.Prefix + folder + "/"}
	if after != "" {
		options.StartAfter = options.Prefix + after
	}
	return b.scan(ctx, "list", folder, options, func(o minio.ObjectInfo) bool {
		name := strings.TrimPrefix(o.Key, options.Prefix)
		return name == "" || strings.Contains(name, "/") || yield(Object{Name: name, Size: o.Size, Time: o.LastModified})
	})
}

// scan yields the entries of a recursive listing, with a time limit for each of them.
func (b *bucket) scan(ctx context.Context, verb, folder string, options minio.ListObjectsOptions, yield func(minio.ObjectInfo) bool) error {
	options.Recursive, options.MaxKeys = true, s3Page
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimer := time.AfterFunc(time.Duration(b.timeout), func() { cancel(errBucketTimeout) })
	defer idleTimer.Stop()
	for o := range b.client.ListObjectsIter(ctx, b.Name, options) {
		if o.Err != nil {
			return b.wrapError(ctx, verb, folder, o.Err)
		}
		idleTimer.Stop()
		if !yield(o) {
			return nil
		}
		idleTimer.Reset(time.Duration(b.timeout))
	}
	return b.wrapError(ctx, verb, folder, ctx.Err())
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	err := b.do(ctx, "delete", name, 0, func(ctx context.Context) error {
		return b.client.RemoveObject(ctx, b.Name, b.Prefix+name, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	if b.refused(err) {
		return fmt.Errorf("%w: %w", ErrLocked, err)
	}
	return err
}

// wrapError adds the failed operation and a hint for the operator to err.
func (b *bucket) wrapError(ctx context.Context, verb, name string, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); errors.Is(cause, errBucketTimeout) {
		err = cause
	}
	var r minio.ErrorResponse
	if errors.As(err, &r) && (r.Code == minio.NoSuchKey || (r.StatusCode == http.StatusNotFound && r.Code != minio.NoSuchBucket)) {
		err = ErrNotFound
	}
	err = fmt.Errorf("%s %s in bucket %s at %s: %w", verb, cmp.Or(b.Prefix+name, "all objects"), b.Name, b.Endpoint.Host, err)
	_, unknownCA := errors.AsType[x509.UnknownAuthorityError](err)
	switch {
	case unknownCA:
		return hint.Add(err, caHint)
	case isMalformed(err):
		return hint.Add(err, "check that the target's endpoint is the store's S3 API, and that no proxy answers in its place")
	case r.StatusCode == http.StatusForbidden && (verb == listVersions || verb == readVersion):
		return hint.Add(err, versionsHint)
	case r.StatusCode == http.StatusInsufficientStorage, strings.Contains(r.Code, "Quota"), strings.Contains(r.Code, "StorageFull"):
		return hint.Add(err, fullHint)
	case r.Code == "PathStyleDomainForbidden", r.Code == "SecondLevelDomainForbidden":
		return hint.Add(err, "add addressing=virtual to the options of the target")
	case r.Code == minio.NoSuchBucket:
		return hint.Add(err, "create the bucket: it is not created automatically")
	case r.StatusCode == http.StatusForbidden || r.StatusCode == http.StatusUnauthorized:
		return hint.Add(err, "the access keys need permission to write, read, list and delete; also check the machine's clock")
	}
	return err
}
