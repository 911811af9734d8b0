package s3test

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Mock is a bucket in memory, for the refusals that the real server does not produce. It does not verify
// signatures.
type Mock struct {
	// Target is the bucket as a value of backup.target.
	Target string
	// Versioned makes the responses to writes look like those of a bucket with versioning. Earlier
	// versions are not kept.
	Versioned bool

	lock    time.Duration
	denies  func(accessKey string) bool
	mu      sync.Mutex
	objects map[string]object
	keys    []string // sorted
	usage   Usage
}

// Usage counts the requests that a Mock has received, and the bytes of their bodies and responses.
type Usage struct{ Put, List, Get, Delete, Bytes int }

// Dollars returns the price of the requests at Amazon S3.
func (u Usage) Dollars() float64 { return float64(u.Put+u.List)*5e-6 + float64(u.Get)*4e-7 }

type object struct {
	Key          string
	LastModified time.Time
	Size         int
	data         []byte
}

// pageSize is the number of objects in one response to a listing.
const pageSize = 1000

// NewMock returns a bucket that is reached through its RoundTrip method, and so works with simulated time.
func NewMock() *Mock {
	return &Mock{
		Target: "s3://" + Bucket + "?region=test&endpoint=http://127.0.0.1:1",
		denies: func(string) bool { return false }, objects: map[string]object{},
	}
}

// StartMock serves a bucket on loopback until the test ends. For the period lock after an object is
// written, it can be neither overwritten nor deleted. All requests of the denied access keys fail.
func StartMock(t testing.TB, lock time.Duration, denies func(accessKey string) bool) *Mock {
	m := NewMock()
	m.lock, m.denies = lock, denies
	server := httptest.NewServer(http.HandlerFunc(m.serve))
	t.Cleanup(server.Close)
	m.Target = "s3://" + Bucket + "?region=test&endpoint=" + server.URL
	return m
}

// RoundTrip serves a request without the network.
func (m *Mock) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if r.Body == nil {
		r.Body = http.NoBody
	}
	w := httptest.NewRecorder()
	m.serve(w, r)
	return w.Result(), nil
}

// TakeUsage returns the usage since the previous call.
func (m *Mock) TakeUsage() Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := m.usage
	m.usage = Usage{}
	return u
}

// Add stores an object without a request. It is fast for keys in ascending order.
func (m *Mock) Add(key string, data []byte, written time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.put(key, data, written)
}

// Remove deletes the objects whose keys match, without a request.
func (m *Mock) Remove(match func(key string) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.keys = slices.DeleteFunc(m.keys, match)
	maps.DeleteFunc(m.objects, func(key string, _ object) bool { return match(key) })
}

func (m *Mock) put(key string, data []byte, written time.Time) {
	if n, found := slices.BinarySearch(m.keys, key); !found {
		m.keys = slices.Insert(m.keys, n, key)
	}
	m.objects[key] = object{key, written, len(data), data}
}

func (m *Mock) delete(key string) {
	if n, found := slices.BinarySearch(m.keys, key); found {
		m.keys = slices.Delete(m.keys, n, n+1)
	}
	delete(m.objects, key)
}

func (m *Mock) serve(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(r.Body)
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	accessKey, _, _ := strings.Cut(credential, "/")
	key := strings.TrimPrefix(r.URL.Path, "/"+Bucket+"/")
	w.Header().Set("ETag", `"0"`)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.count(r.Method, key, len(data))
	switch o, exists := m.objects[key]; {
	case err != nil:
		refuse(w, http.StatusBadRequest, "IncompleteBody")
	case m.denies(accessKey), exists && r.Method != http.MethodGet && time.Since(o.LastModified) < m.lock:
		refuse(w, http.StatusForbidden, "AccessDenied")
	case r.Method == http.MethodPut:
		m.put(key, data, time.Now())
		if m.Versioned {
			w.Header().Set("X-Amz-Version-Id", rand.Text())
		}
	case r.Method == http.MethodDelete:
		m.delete(key)
		w.WriteHeader(http.StatusNoContent)
	case key == "":
		m.list(w, r.URL.Query())
	case exists:
		m.usage.Bytes += o.Size
		http.ServeContent(w, r, "", o.LastModified, bytes.NewReader(o.data))
	default:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	}
}

func (m *Mock) count(method, key string, size int) {
	m.usage.Bytes += size
	switch {
	case method == http.MethodPut:
		m.usage.Put++
	case method == http.MethodDelete:
		m.usage.Delete++
	case key == "":
		m.usage.List++
	default:
		m.usage.Get++
	}
}

func (m *Mock) list(w io.Writer, query url.Values) {
	var page struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		IsTruncated           bool
		NextContinuationToken string
		Contents              []object
	}
	prefix, after := query.Get("prefix"), cmp.Or(query.Get("continuation-token"), query.Get("start-after"))
	first, _ := slices.BinarySearch(m.keys, max(prefix, after+"\x00"))
	for _, key := range m.keys[first:] {
		if !strings.HasPrefix(key, prefix) {
			break
		}
		if len(page.Contents) == pageSize {
			page.IsTruncated, page.NextContinuationToken = true, page.Contents[pageSize-1].Key
			break
		}
		page.Contents = append(page.Contents, m.objects[key])
	}
	text, _ := xml.Marshal(page) // these types can be encoded
	m.usage.Bytes += len(text)
	_, _ = w.Write(text) // the client may be gone
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code)
}
