package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// AccessKeys are what an object store is asked with. They are given by a person: nobody is asked
// for them, so no address but the store's own is ever spoken to.
type AccessKeys struct {
	ID, Secret, Session string
}

const (
	// s3Tries is how often one request is sent, with growing pauses, before it has failed. Who
	// asked tries again later.
	s3Tries = 4
	// s3Page is how many names a listing asks for at once: the most that stores give.
	s3Page = 1000
)

// bucket is a store that speaks S3.
type bucket struct {
	config.Bucket
	client   *minio.Client
	patience patience
}

func openS3(p config.Bucket, keys AccessKeys) (Store, error) {
	if keys.ID == "" || keys.Secret == "" {
		return nil, hint.Add(errors.New("no keys for the object store are given"), "name a file with them in backup.credentials_file, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	transport, err := minio.DefaultTransport(p.Endpoint.Scheme == "https")
	if err != nil {
		return nil, fmt.Errorf("open object store: %w", err)
	}
	c, err := minio.New(p.Endpoint.Host, &minio.Options{
		Creds: credentials.NewStaticV4(keys.ID, keys.Secret, keys.Session), Secure: p.Endpoint.Scheme == "https",
		Region: p.Region, MaxRetries: s3Tries, Transport: transport,
	})
	if err != nil {
		return nil, fmt.Errorf("open object store: %w", err)
	}
	return &bucket{p, c, patience(usualPatience)}, nil
}

var errHangs = errors.New("the object store does not answer in time")

func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	ctx, cancel := b.patience.bound(ctx, len(data), errHangs)
	defer cancel()
	_, err := b.client.PutObject(ctx, b.Name, b.Prefix+name, bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{
		ContentType: "application/octet-stream", SendContentMd5: true, DisableMultipart: true,
	})
	return b.fault(ctx, "write", name, err)
}

func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := b.patience.bound(ctx, MaxObject, errHangs)
	defer cancel()
	var data []byte
	var err error
	for range s3Tries { // the client repeats requests, but not those that broke within an answer
		if data, err = b.get(ctx, name); err == nil || ctx.Err() != nil || refusal(err) != 0 {
			break
		}
	}
	return data, b.fault(ctx, "read", name, err)
}

func (b *bucket) get(ctx context.Context, name string) ([]byte, error) {
	o, err := b.client.GetObject(ctx, b.Name, b.Prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, err
	}
	defer o.Close() //nolint:errcheck // only read
	st, err := o.Stat()
	if err != nil {
		return nil, err
	}
	if st.Size > MaxObject {
		return nil, errTooLarge
	}
	data := make([]byte, st.Size)
	_, err = io.ReadFull(o, data)
	return data, err
}

func (b *bucket) List(ctx context.Context, folder, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		prefix := b.Prefix + folder + "/"
		start := ""
		if after != "" {
			start = prefix + after
		}
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		hangs := time.AfterFunc(time.Duration(b.patience), func() { cancel(errHangs) })
		defer hangs.Stop()
		for o := range b.client.ListObjectsIter(ctx, b.Name, minio.ListObjectsOptions{Prefix: prefix, StartAfter: start, Recursive: true, MaxKeys: s3Page}) {
			if o.Err != nil {
				yield(Object{}, b.fault(ctx, "list", folder, o.Err))
				return
			}
			name := strings.TrimPrefix(o.Key, prefix)
			if name == "" || strings.Contains(name, "/") {
				continue
			}
			hangs.Stop()
			if !yield(Object{Name: name, Size: o.Size, Time: o.LastModified}, nil) {
				return
			}
			hangs.Reset(time.Duration(b.patience))
		}
		if err := ctx.Err(); err != nil {
			yield(Object{}, b.fault(ctx, "list", folder, err))
		}
	}
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	ctx, cancel := b.patience.bound(ctx, 0, errHangs)
	defer cancel()
	err := b.client.RemoveObject(ctx, b.Name, b.Prefix+name, minio.RemoveObjectOptions{})
	if refusal(err) == http.StatusNotFound {
		return nil
	}
	return b.fault(ctx, "delete", name, err)
}

// refusal is the status with which the store has answered an error; 0 if it has not, or may
// answer otherwise soon.
func refusal(err error) int {
	var r minio.ErrorResponse
	if !errors.As(err, &r) || r.StatusCode < 400 || r.StatusCode >= 500 || r.StatusCode == http.StatusRequestTimeout || r.StatusCode == http.StatusTooManyRequests {
		return 0
	}
	return r.StatusCode
}

// fault says what failed, and what a person can do.
func (b *bucket) fault(ctx context.Context, verb, name string, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); errors.Is(cause, errHangs) {
		err = cause
	}
	var r minio.ErrorResponse
	if errors.As(err, &r) && (r.Code == minio.NoSuchKey || r.StatusCode == http.StatusNotFound && r.Code != minio.NoSuchBucket) {
		err = ErrNotFound
	}
	err = fmt.Errorf("%s %s%s in bucket %s at %s: %w", verb, b.Prefix, name, b.Name, b.Endpoint.Host, err)
	switch {
	case r.StatusCode == http.StatusInsufficientStorage, strings.Contains(r.Code, "Quota"), strings.Contains(r.Code, "StorageFull"):
		return hint.Add(err, fullHint)
	case r.Code == minio.NoSuchBucket:
		return hint.Add(err, "make the bucket: it is never made by itself")
	case r.StatusCode == http.StatusForbidden || r.StatusCode == http.StatusUnauthorized:
		return hint.Add(err, "the keys must be allowed to write, read, list and delete there; see the machine's clock, too")
	}
	return err
}
