package archive

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// maxListing limits the size of one page of a listing, in bytes.
const maxListing = 32 << 20

var (
	errMalformed = errors.New("the response is not a valid listing")
	// errForeignVersions is the result for Google Cloud Storage. Its versions have generation numbers and
	// deletion times instead of delete markers, so reading them like Amazon's would bring deleted objects back.
	errForeignVersions = hint.Add(errors.New("the store does not list versions in the format of Amazon S3"),
		"--as-of and 'phxsql backup history' do not work with this store, as with Google Cloud Storage; "+
			"recover the deleted objects with the store's own tools, and read the target without --as-of")
)

// listingFilter is a transport that checks listings before the S3 client parses them. The client
// takes any XML document for an empty listing, but rejects a listing of versions that has an unknown element.
type listingFilter struct{ next http.RoundTripper }

func (f listingFilter) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := f.next.RoundTrip(r)
	if err != nil || response.StatusCode != http.StatusOK || kindOf(r) != listRequest {
		return response, err
	}
	body := response.Body
	defer body.Close()
	page, err := io.ReadAll(io.LimitReader(body, maxListing))
	if err == nil {
		page, err = filterListing(page, r.URL.Query())
	}
	response.Body = io.NopCloser(bytes.NewReader(page))
	if err != nil { // the client would replace some errors of RoundTrip, but not those of the body
		response.Body = io.NopCloser(failedReader{err})
	}
	return response, nil
}

type failedReader struct{ err error }

func (r failedReader) Read([]byte) (int, error) { return 0, r.err }

func filterListing(page []byte, query url.Values) ([]byte, error) {
	d := xml.NewDecoder(bytes.NewReader(page))
	root, err := rootElement(d)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	case !strings.HasPrefix(root.Name.Local, "List"):
		return nil, fmt.Errorf("%w: it begins with <%s>", errMalformed, root.Name.Local)
	case !query.Has("versions"):
		return page, nil
	}
	var versions versionPage
	if err := d.DecodeElement(&versions, &root); err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	}
	if err := versions.check(query); err != nil {
		return nil, err
	}
	return versions.knownElements(), nil
}

func rootElement(d *xml.Decoder) (xml.StartElement, error) {
	for {
		token, err := d.Token()
		if root, ok := token.(xml.StartElement); ok || err != nil {
			return root, err
		}
	}
}

// versionPage is a response to ListObjectVersions, with its elements in their original order.
type versionPage struct {
	Elements []struct {
		XMLName xml.Name
		Content string `xml:",innerxml"`
		Text    string `xml:",chardata"`
		// Only Google Cloud Storage describes a version with these elements.
		Generation, MetaGeneration, DeletedTime *string
	} `xml:",any"`
}

// check returns an error if a page would be misunderstood, or if the listing would never end.
func (p versionPage) check(query url.Values) error {
	text := map[string]string{}
	for _, e := range p.Elements {
		if e.XMLName.Local == "Contents" || e.Generation != nil || e.MetaGeneration != nil || e.DeletedTime != nil {
			return errForeignVersions
		}
		text[e.XMLName.Local] = strings.TrimSpace(e.Text)
	}
	if truncated, _ := strconv.ParseBool(text["IsTruncated"]); !truncated { // the client reports an invalid value
		return nil
	}
	key, id := text["NextKeyMarker"], text["NextVersionIdMarker"]
	decoded, _ := url.QueryUnescape(key) // a key that is not encoded is compared as it is
	repeated := slices.Contains([]string{key, decoded}, query.Get("key-marker")) && id == query.Get("version-id-marker")
	if key == "" || repeated {
		return errForeignVersions
	}
	return nil
}

// knownElements encodes the page without the elements that PhxSQL does not need, such as Ceph's Tenant.
func (p versionPage) knownElements() []byte {
	page := []byte("<ListVersionsResult>")
	for _, e := range p.Elements {
		switch name := e.XMLName.Local; name {
		case "Version", "DeleteMarker", "IsTruncated", "NextKeyMarker", "NextVersionIdMarker", "EncodingType":
			page = fmt.Appendf(page, "<%s>%s</%[1]s>", name, e.Content)
		}
	}
	return append(page, "</ListVersionsResult>"...)
}

// isMalformed reports whether a response has arrived, and could not be parsed.
func isMalformed(err error) bool {
	if _, notReceived := errors.AsType[*url.Error](err); notReceived {
		return false
	}
	return errors.Is(err, errMalformed) || hasType[*xml.SyntaxError](err) || hasType[xml.UnmarshalError](err) ||
		hasType[*strconv.NumError](err) || hasType[*time.ParseError](err) || hasType[url.EscapeError](err)
}

func hasType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
