package s3test

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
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

	lock    time.Duration
	denies  func(accessKey string) bool
	mu      sync.Mutex
	objects map[string]object
}

type object struct {
	Key          string
	LastModified time.Time
	Size         int
	data         []byte
}

// StartMock serves a bucket on loopback until the test ends. For the period lock after an object is
// written, it can be neither overwritten nor deleted. All requests of the denied access keys fail.
func StartMock(t testing.TB, lock time.Duration, denies func(accessKey string) bool) *Mock {
	m := &Mock{lock: lock, denies: denies, objects: map[string]object{}}
	server := httptest.NewServer(http.HandlerFunc(m.serve))
	t.Cleanup(server.Close)
	m.Target = "s3://" + Bucket + "?region=test&endpoint=" + server.URL
	return m
}

func (m *Mock) serve(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(r.Body)
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	accessKey, _, _ := strings.Cut(credential, "/")
	key := strings.TrimPrefix(r.URL.Path, "/"+Bucket+"/")
	w.Header().Set("ETag", `"0"`)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch o, exists := m.objects[key]; {
	case err != nil:
		refuse(w, http.StatusBadRequest, "IncompleteBody")
	case m.denies(accessKey), exists && r.Method != http.MethodGet && time.Since(o.LastModified) < m.lock:
		refuse(w, http.StatusForbidden, "AccessDenied")
	case r.Method == http.MethodPut:
		m.objects[key] = object{key, time.Now(), len(data), data}
	case r.Method == http.MethodDelete:
		delete(m.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case key == "":
		m.list(w, r.URL.Query().Get("prefix"), r.URL.Query().Get("start-after"))
	case exists:
		http.ServeContent(w, r, "", o.LastModified, bytes.NewReader(o.data))
	default:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	}
}

func (m *Mock) list(w io.Writer, prefix, after string) {
	var page struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []object
	}
	for key, o := range m.objects {
		if strings.HasPrefix(key, prefix) && key > after {
			page.Contents = append(page.Contents, o)
		}
	}
	slices.SortFunc(page.Contents, func(a, b object) int { return strings.Compare(a.Key, b.Key) })
	_ = xml.NewEncoder(w).Encode(page) // the client may be gone
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code)
}
