// Package s3test runs a real object store or a mock for tests, on loopback.
package s3test

import (
	"fmt"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// The name of the store's first bucket, and its credentials.
const (
	Bucket = "vault"
	ID     = "tester"
	Secret = "a-secret"
)

// Server is a MinIO server. It refuses more than 40 versions of an object.
type Server struct{ client *minio.Client }

// Start runs the program minio until the test ends. 'make test-s3' installs it.
func Start(t testing.TB, program string) *Server {
	t.Helper()
	ports, err := netlab.FreePorts("127.0.0.1", 1)
	check(t, err)
	addr := fmt.Sprintf("127.0.0.1:%d", ports[0])
	server := exec.CommandContext(t.Context(), program, "server", "--quiet", "--address", addr, t.TempDir())
	server.Env = []string{
		"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + ID, "MINIO_ROOT_PASSWORD=" + Secret, "MINIO_API_OBJECT_MAX_VERSIONS=40",
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", // no further port, and no request to the vendor
	}
	server.Stderr = t.Output()
	check(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // the server is killed when the test's context is canceled
	client, err := minio.New(addr, &minio.Options{Creds: credentials.NewStaticV4(ID, Secret, "")})
	check(t, err)
	_, _ = retry.Within(t.Context(), time.Minute, 100*time.Millisecond, func() (bool, error) {
		err = client.MakeBucket(t.Context(), Bucket, minio.MakeBucketOptions{})
		return err == nil, nil
	})
	check(t, err)
	return &Server{client}
}

// Target returns a folder of the bucket as a value of backup.target.
func (s *Server) Target(folder string) string {
	return "s3://" + Bucket + "/" + folder + "?endpoint=" + s.client.EndpointURL().String()
}

// URL returns the address of the server.
func (s *Server) URL() *url.URL { return s.client.EndpointURL() }

// AddBucket creates a further bucket.
func (s *Server) AddBucket(t testing.TB, name string) {
	t.Helper()
	check(t, s.client.MakeBucket(t.Context(), name, minio.MakeBucketOptions{}))
}

// SetVersioning enables or suspends the bucket's versioning.
func (s *Server) SetVersioning(t testing.TB, enabled bool) {
	t.Helper()
	if enabled {
		check(t, s.client.EnableVersioning(t.Context(), Bucket))
	} else {
		check(t, s.client.SuspendVersioning(t.Context(), Bucket))
	}
}

// Wipe overwrites every object, and then deletes it.
func (s *Server) Wipe(t testing.TB) {
	t.Helper()
	for _, o := range slices.Collect(s.client.ListObjectsIter(t.Context(), Bucket, minio.ListObjectsOptions{Recursive: true})) {
		check(t, o.Err)
		garbage := strings.NewReader("overwritten")
		_, err := s.client.PutObject(t.Context(), Bucket, o.Key, garbage, garbage.Size(), minio.PutObjectOptions{})
		check(t, err)
		check(t, s.client.RemoveObject(t.Context(), Bucket, o.Key, minio.RemoveObjectOptions{}))
	}
}

// NextSecond waits until the next second begins, and returns it. That time separates earlier versions
// from later ones.
func NextSecond() time.Time {
	next := time.Now().Truncate(time.Second).Add(time.Second)
	<-time.After(time.Until(next))
	return next
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
