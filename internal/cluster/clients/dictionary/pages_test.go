package dictionary

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/consensus/transport"
)

func TestLongListArrivesWholeOrNotAtAll(t *testing.T) {
	var items []string
	for i := range 50 {
		items = append(items, fmt.Sprintf("%100000d", i))
	}
	var leader, successor pager[string]
	got, err := collect(func(cursor string) (page[string], error) {
		if cursor == "" {
			return leader.first(1, items)
		}
		return leader.next(1, cursor)
	})
	if err != nil || !slices.Equal(got, items) {
		t.Errorf("got %d of %d items: %v", len(got), len(items), err)
	}
	p, _ := leader.first(1, items)
	if encoded, _ := json.Marshal(p); len(encoded) > transport.MaxCall {
		t.Errorf("a page has %d bytes", len(encoded))
	}
	_, _ = leader.first(1, items[1:])
	for _, other := range []*pager[string]{&leader, &successor} {
		if _, err := other.next(1, p.Cursor); err == nil {
			t.Error("a cursor has continued another list")
		}
	}
}
