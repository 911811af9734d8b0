package peers

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// releasedFlags are the Boolean fields by which 1.1 and 1.2 announce and recognize features.
const releasedFlags = `notices leases any_option file_options globals row_limit access_log pauses follows closes keeps_readers
	tells_place drain_notices read_hops links single_reads rules extended_rules converts_grants filters read_only_mode
	retention_periods placement`

func TestEarlierReleasesGetTheirFlags(t *testing.T) {
	b, err := new(Announcement).encode()
	if err != nil {
		t.Fatal(err)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(b, &fields); err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq(releasedFlags) {
		if string(fields[name]) != "true" {
			t.Errorf("%s is not set in %s", name, b)
		}
	}
}

func TestFeaturesOfEarlierReleasesAreRecognized(t *testing.T) {
	cases := map[string][]Feature{
		`{"rules":false,"near":true}`:          nil,
		`{"memory":{}}`:                        {BufferPool},
		`{"member":{"service":"any"}}`:         {Maintenance},
		`{"features":["claims"],"links":true}`: {"claims", Links},
	}
	for name := range strings.FieldsSeq(releasedFlags) {
		cases[`{"`+name+`":true}`] = []Feature{Feature(name)}
	}
	for text, want := range cases {
		if a, err := decodeAnnouncement([]byte(text)); err != nil || !slices.Equal(a.Features, want) {
			t.Errorf("%s: got %v, %v; want %v", text, a.Features, err, want)
		}
	}
}
