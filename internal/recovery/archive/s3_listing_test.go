package archive

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/harness/s3test"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Ceph begins each page with Tenant if the bucket has one; see send_common_versioned_response in its rgw_rest_s3.cc.
func TestUnknownElementsInListingOfVersionsAreIgnored(t *testing.T) {
	for _, unknown := range []string{"<Tenant>t</Tenant>", "<Marker/>", "<Extension><Version>2</Version></Extension>"} {
		synctest.Test(t, func(t *testing.T) {
			s, b := openVersioned(t)
			s.page = 2
			s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				if !r.URL.Query().Has("versions") {
					return s.serve(w, r)
				}
				page := httptest.NewRecorder()
				s.serve(page, r)
				root := `<?xml version="1.0" encoding="UTF-8"?><ListVersionsResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`
				fmt.Fprint(w, strings.Replace(page.Body.String(), "<ListVersionsResult>", root+unknown, 1))
				return true
			}
			for _, name := range []string{"clusters/A", "clusters/B", "clusters/C"} {
				must(t, b.Put(t.Context(), name, []byte(name)))
			}
			before := s.tick()
			must(t, b.Delete(t.Context(), "clusters/B"))
			if got := names(t, asOf(t, b, before), "clusters", ""); len(got) != 3 {
				t.Errorf("%s: before the deletion, the bucket has %q", unknown, got)
			}
			if got := names(t, asOf(t, b, s.tick()), "clusters", ""); len(got) != 2 {
				t.Errorf("%s: after the deletion, the bucket has %q", unknown, got)
			}
			if got, err := Removals(t.Context(), b); err != nil || len(got) != 1 {
				t.Errorf("%s: the removals are %+v, %v", unknown, got, err)
			}
		})
	}
}

// answerAll makes a store send the same document for every request, and counts the requests.
func answerAll(s *fakeS3, document string) *int {
	requests := new(int)
	s.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
		*requests++
		fmt.Fprint(w, document)
		return true
	}
	return requests
}

// Google's formats follow https://cloud.google.com/storage/docs/xml-api/get-bucket-list.
func TestOtherFormatsOfVersionsAreRefusedAtOnce(t *testing.T) {
	const object = "<Key>clusters/C</Key><IsLatest>false</IsLatest><LastModified>1999-01-01T00:00:00.000Z</LastModified><Size>5</Size>"
	const deleted = "<MetaGeneration>1</MetaGeneration><DeletedTime>1999-01-02T00:00:00.000Z</DeletedTime>"
	const endless = "<ListVersionsResult><IsTruncated>true</IsTruncated>"
	for name, document := range map[string]string{
		"Google":             "<ListBucketResult><Marker/><Version>" + object + "<Generation>7</Generation>" + deleted + "</Version></ListBucketResult>",
		"Google's other one": "<ListVersionsResult><KeyMarker/><Version>" + object + "<VersionId>7</VersionId>" + deleted + "</Version></ListVersionsResult>",
		"no versions":        "<ListBucketResult><Marker/><Contents>" + object + "</Contents></ListBucketResult>",
		"no next page":       endless + "<NextMarker>a</NextMarker></ListVersionsResult>",
		"same page again":    endless + "<NextKeyMarker>a</NextKeyMarker></ListVersionsResult>",
	} {
		synctest.Test(t, func(t *testing.T) {
			s, b := openInProcess(t, "&region=test")
			answerAll(s, document)
			began := time.Now()
			_, historyErr := Removals(t.Context(), b)
			_, readErr := Clusters(t.Context(), asOf(t, b, began))
			for _, err := range []error{historyErr, readErr} {
				if !errors.Is(err, errForeignVersions) || hint.Of(err) == "" || time.Since(began) > 0 {
					t.Errorf("%s: %v, after %v", name, err, time.Since(began))
				}
			}
		})
	}
}

func TestResponseThatCannotBeParsedIsRetriedOnlyBriefly(t *testing.T) {
	entries := func(fields string) string {
		return "<ListBucketResult><ENTRY>" + fields + "</ENTRY></ListBucketResult>"
	}
	for _, document := range []string{
		"", "not XML", "<html><body>Please log in</body></html>", "<ListBucketResult><Name>",
		"<ListBucketResult><IsTruncated>perhaps</IsTruncated></ListBucketResult>",
		entries("<Size>large</Size>"), entries("<LastModified>today</LastModified>"),
	} {
		synctest.Test(t, func(t *testing.T) {
			s, b := openInProcess(t, "&region=test")
			requests := answerAll(s, strings.ReplaceAll(document, "ENTRY", "Contents"))
			if _, err := Clusters(t.Context(), b); !isMalformed(err) || *requests != 1+malformedRetries {
				t.Errorf("objects in %q: %v, after %d requests", document, err, *requests)
			}
			requests = answerAll(s, strings.ReplaceAll(document, "ENTRY", "Version"))
			if _, err := Removals(t.Context(), b); !isMalformed(err) || *requests != 1+malformedRetries {
				t.Errorf("versions in %q: %v, after %d requests", document, err, *requests)
			}
		})
	}
}

// A connection that breaks within a listing is an outage, not a malformed response.
func TestInterruptedListingIsRetried(t *testing.T) {
	s, b := openFakeS3(t, "vault")
	must(t, Register(t.Context(), b, "C"))
	interruptions := 0
	s.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
		if interruptions > malformedRetries {
			return false
		}
		interruptions++
		w.Header().Set("Content-Length", "1000")
		fmt.Fprint(w, "<ListBucketResult>")
		return true
	}
	if got, err := Clusters(t.Context(), b); err != nil || len(got) != 1 {
		t.Errorf("got %q, %v", got, err)
	}
}

// The listing has more than one page, and names that the server encodes.
func TestRealObjectStoreIsReadAsOfATime(t *testing.T) {
	if *s3Server == "" {
		testenv.RunBy(t, "test-s3")
	}
	server := s3test.Start(t, *s3Server)
	server.SetVersioning(t, true)
	store, err := Open(server.Target("shop"), withKeys(t, s3test.ID, s3test.Secret, time.Minute))
	must(t, err)
	const objects = s3Page/3 + 10 // each gets three versions
	for n := range objects {
		must(t, store.Put(t.Context(), fmt.Sprintf("C/log/%04d a&b", n), []byte("intact")))
	}
	before := s3test.NextSecond()
	server.Wipe(t)
	past := asOf(t, store.(*bucket), before)
	if got := names(t, past, "C/log", ""); len(got) != objects {
		t.Errorf("%d of %d objects are listed", len(got), objects)
	}
	if got, err := past.Get(t.Context(), "C/log/0000 a&b"); err != nil || string(got) != "intact" {
		t.Errorf("read %q, %v", got, err)
	}
}
