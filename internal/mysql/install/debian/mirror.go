package debian

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// SnapshotArchive keeps every file that Debian has published. It limits request rates with the statuses
// 429 and 503, and by dropping connections. A Mirror thus makes one request at a time, backs off, honors
// Retry-After and resumes files.
const SnapshotArchive = "https://snapshot.debian.org/archive/debian"

const (
	// importDelay leads from the date of an index to a snapshot with its files. The archive serves its last
	// import before a given time, and imports about every six hours.
	importDelay = 12 * time.Hour
	// snapshotPause separates the requests for two files.
	snapshotPause = 500 * time.Millisecond
	// maxFailures is the number of consecutive requests without new data after which a mirror is given up.
	// Their delays add up to four minutes. A mirror that has never responded gets only maxUnanswered.
	maxFailures   = 10
	maxUnanswered = 2
	// maxRetryAfter is the longest wait that a mirror may ask for. Beyond it, the mirror is given up.
	maxRetryAfter = 10 * time.Minute
	// stallTimeout ends a request that receives nothing.
	stallTimeout = time.Minute
)

var (
	errChecksum = errors.New("its SHA-256 checksum is wrong")
	errRefused  = errors.New("the server does not provide it")
	errDenied   = errors.New("the server, a proxy or the network asks for a login")
	errStalled  = errors.New("the server sends nothing")
)

// Mirror downloads packages by their paths, and needs no index. It honors HTTP_PROXY, HTTPS_PROXY and NO_PROXY.
type Mirror struct {
	url      *url.URL
	client   *http.Client
	pause    time.Duration
	answered bool
}

// NewMirror returns the mirror at a URL, which is that of the parent of the directory "pool".
func NewMirror(address string) (*Mirror, error) {
	u, err := url.Parse(strings.TrimRight(address, "/"))
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, errors.New("it is not an HTTP or HTTPS URL")
	}
	if u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("the URL of a directory cannot have a query or a fragment")
	}
	return &Mirror{url: u, client: http.DefaultClient}, nil
}

// Snapshot treats m as a snapshot archive, and returns the mirror in it that has a list's packages.
func (m *Mirror) Snapshot(l List) *Mirror {
	stamp := l.Date.Add(importDelay).UTC().Format("20060102T150405Z")
	return &Mirror{url: m.url.JoinPath(stamp), client: m.client, pause: snapshotPause}
}

// String omits credentials.
func (m *Mirror) String() string { return m.url.Host }

// Download completes the files of the packages. If the mirror lacks some, it still gets the others.
func (m *Mirror) Download(ctx context.Context, s Store, packages []Package) error {
	packages = s.Missing(packages)
	if len(packages) == 0 {
		return nil
	}
	if err := checkProxy(m.url.Scheme); err != nil {
		return err
	}
	progress := s.begin(packages, m.String())
	var lacking []error
	for i, p := range packages {
		if i > 0 && retry.Sleep(ctx, m.pause) != nil {
			return ctx.Err()
		}
		err := m.complete(ctx, s, p, progress)
		if errors.Is(err, errChecksum) { // the wrong part may be from another source
			err = m.complete(ctx, s, p, progress)
		}
		switch {
		case errors.Is(err, errChecksum), errors.Is(err, errRefused):
			lacking = append(lacking, fmt.Errorf("%s: %w", p.Path, err))
		case err != nil:
			return fmt.Errorf("download %s from %s: %w", p.Name, m, err)
		}
	}
	if len(lacking) > 0 {
		return fmt.Errorf("%s lacks %s: %w", m, display.Count(len(lacking), "package"), lacking[0])
	}
	return nil
}

// checkProxy refuses a malformed proxy variable, which package http would ignore. The error omits the value,
// which may have a password.
func checkProxy(scheme string) error {
	name := strings.ToUpper(scheme) + "_PROXY"
	address := cmp.Or(os.Getenv(name), os.Getenv(strings.ToLower(name)))
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	if _, err := url.Parse(address); err != nil {
		return fmt.Errorf("read %s: it is not a URL; special characters in a password must be percent-encoded", name)
	}
	return nil
}

// complete repeats requests until a file has its full size, and verifies it.
func (m *Mirror) complete(ctx context.Context, s Store, p Package, progress func()) error {
	backoff := retry.Backoff{Min: time.Second, Max: time.Minute}
	longest := s.size(p)
	for failures := 1; ; failures++ {
		wait, err := m.request(ctx, s, p, progress)
		if err == nil {
			break
		}
		if size := s.size(p); size > longest {
			longest, failures = size, 1
		}
		_, isLocal := errors.AsType[StoreError](err)
		switch {
		case isLocal, ctx.Err() != nil, errors.Is(err, errRefused), errors.Is(err, errDenied):
			return err
		case failures >= maxFailures, !m.answered && failures >= maxUnanswered:
			return err
		case wait > maxRetryAfter:
			return fmt.Errorf("%w, and asks to wait for %v", err, wait)
		}
		wait = max(wait, backoff.Delay(failures-1))
		s.Printf("  %s: %v; retrying in %v", p.Name, err, wait)
		if err := retry.Sleep(ctx, wait); err != nil {
			return err
		}
	}
	if !s.verify(p) {
		return errChecksum
	}
	return nil
}

// request asks once for the rest of a file. With an error, it returns the wait that the server demands.
func (m *Mirror) request(ctx context.Context, s Store, p Package, progress func()) (time.Duration, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
	defer stall.Stop()
	offset := s.size(p)
	res, err := m.get(ctx, p, offset)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	m.answered = true
	switch code := res.StatusCode; {
	case code == http.StatusPartialContent: // the checksum detects a wrong range
	case code == http.StatusOK:
		offset = 0
	case code == http.StatusTooManyRequests, code == http.StatusRequestTimeout, code >= http.StatusInternalServerError:
		return retryAfter(res.Header.Get("Retry-After")), fmt.Errorf("the server responded with status %d", code)
	case code == http.StatusUnauthorized, code == http.StatusProxyAuthRequired:
		return 0, fmt.Errorf("%w (status %d)", errDenied, code)
	default:
		return 0, fmt.Errorf("%w (status %d)", errRefused, code)
	}
	if offset+res.ContentLength != p.Size && strings.HasPrefix(res.Header.Get("Content-Type"), "text/html") {
		return 0, fmt.Errorf("%w (the response is a web page)", errDenied)
	}
	if res.ContentLength >= 0 && offset+res.ContentLength != p.Size {
		return 0, fmt.Errorf("%w (its file has %d bytes, not %d)", errRefused, offset+res.ContentLength, p.Size)
	}
	return 0, s.receive(p, offset, res.Body, func() {
		stall.Reset(stallTimeout)
		progress()
	})
}

func (m *Mirror) get(ctx context.Context, p Package, offset int64) (*http.Response, error) {
	address := m.url.String() + "/" + strings.ReplaceAll(p.Path, "+", "%2B") // object stores read "+" as a space
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", "phxsql")
	req.Header.Set("Accept-Encoding", "identity")
	if offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	res, err := m.client.Do(req)
	return res, cmp.Or(errors.Unwrap(err), err) // without the URL
}

// retryAfter parses seconds or a date; see RFC 9110, section 10.2.3.
func retryAfter(value string) time.Duration {
	if date, err := http.ParseTime(value); err == nil {
		return time.Until(date).Round(time.Second)
	}
	seconds, _ := strconv.ParseInt(value, 10, 32) // an invalid value demands no wait
	return time.Duration(seconds) * time.Second
}
