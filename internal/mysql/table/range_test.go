package table

import (
	"slices"
	"testing"
)

func TestRangeConditionComparesCompositeKeyByColumn(t *testing.T) {
	ints := func(a, b string) []KeyValue { return []KeyValue{{Int: &a}, {Int: &b}} }
	r := Range{Key: []string{"a", "b"}, After: ints("1", "2"), Through: ints("3", "4")}
	where, args := r.bounds()
	want := "TRUE AND ((`a` > ?) OR (`a` = ? AND `b` > ?)) AND ((`a` < ?) OR (`a` = ? AND `b` <= ?))"
	if where != want || !slices.Equal(args, []any{int64(1), int64(1), int64(2), int64(3), int64(3), int64(4)}) {
		t.Errorf("%s with %v", where, args)
	}
}

// A range bound that was computed for one index must not be used with another index.
func TestRangeBoundMustMatchKeyColumns(t *testing.T) {
	n, s := "7", "x"
	at := Range{Key: []string{"a", "b"}, After: []KeyValue{{Int: &n}, {Text: &s}}}
	for _, c := range []struct {
		what string
		key  []Column
		want bool
	}{
		{"the same", []Column{{Name: "a", DataType: "int"}, {Name: "b", DataType: "varchar"}}, true},
		{"shorter", []Column{{Name: "a", DataType: "int"}}, false},
		{"longer", []Column{{Name: "a", DataType: "int"}, {Name: "b", DataType: "varchar"}, {Name: "c", DataType: "int"}}, false},
		{"another column", []Column{{Name: "a", DataType: "int"}, {Name: "c", DataType: "varchar"}}, false},
		{"another type", []Column{{Name: "a", DataType: "varbinary"}, {Name: "b", DataType: "varchar"}}, false},
	} {
		var key []keyColumn
		for _, column := range c.key {
			key = append(key, keyColumn{Column: column})
		}
		if got := at.fits(key); got != c.want {
			t.Errorf("%s: fits %v", c.what, got)
		}
	}
	if (Range{}).fits([]keyColumn{{Column: Column{Name: "a", DataType: "int"}}}) {
		t.Error("an empty range fits a key")
	}
}
