package journal

import (
	"errors"
	"maps"
	"testing"

	"github.com/phxsql/phxsql/internal/replication/entry"
)

func TestEncodingOfSettingsIsStable(t *testing.T) {
	type record struct{ A, B int }
	const (
		text    Key[string]    = "text"
		flag    Key[bool]      = "flag"
		number  Key[uint64]    = "number"
		records Prefix[record] = "record."
	)
	var c entry.Change
	if err := errors.Join(text.Set(&c, `a,"b"`), flag.Set(&c, true), number.Set(&c, 1000), records.Key("x").Set(&c, record{1, 2})); err != nil {
		t.Fatal(err)
	}
	if want := map[string]string{"text": `a,"b"`, "flag": "true", "number": "1000", "record.x": `{"A":1,"B":2}`}; !maps.Equal(c.Set, want) {
		t.Fatalf("stored as %v", c.Set)
	}
	c.Assign("record.newer", `{"A":1,"B":"two"}`)
	s := new(Settings).with(7, c)
	if text.Get(s) != `a,"b"` || !flag.Get(s) || number.Get(s) != 1000 || number.ChangedAt(s) != 7 {
		t.Errorf("read from %v", s.Values)
	}
	if all := maps.Collect(records.All(s)); !maps.Equal(all, map[string]record{"x": {1, 2}}) {
		t.Errorf("the readable records are %v", all)
	}
	for suffix, set := range map[string]bool{"newer": true, "absent": false} {
		key, removal := records.Key(suffix), entry.Change{}
		key.Unset(&removal, s)
		if v, ok := key.Lookup(s); ok || v != (record{}) || key.IsSet(s) != set || (len(removal.Unset) == 1) != set {
			t.Errorf("%s: %v, %v, removal of %v", key, v, ok, removal.Unset)
		}
	}
}
