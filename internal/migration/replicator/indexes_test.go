package replicator

import (
	"strings"
	"testing"
)

func TestOnlyReplacedIndexesAreDroppedOrRenamed(t *testing.T) {
	// An index is written as name:columns. A name that begins with u is not a plain index.
	parse := func(text string) (all []index) {
		for word := range strings.FieldsSeq(text) {
			name, columns, _ := strings.Cut(word, ":")
			all = append(all, index{name: name, parts: strings.Split(columns, ","), plain: name[0] != 'u'})
		}
		return all
	}
	for _, c := range []struct{ source, cluster, want string }{
		{"wide:a,b", "fk:a wide:a,b", "DROP INDEX `fk`"},
		{"uq:a", "fk:a uq:a", "DROP INDEX `fk`"},
		{"_fk:a", "fk:a", "RENAME INDEX `fk` TO `_fk`"},
		{"FK:a", "fk:a", ""},
		{"wide:b,a", "fk:a wide:b,a", ""},
		{"wide:a,b", "fk:a", ""},
		{"wide:a,b", "uq:a wide:a,b", ""},
		{"uq:a", "fk:a", ""},
	} {
		if got := strings.Join(implicitIndexChanges(parse(c.source), parse(c.cluster)), ", "); got != c.want {
			t.Errorf("source %s, cluster %s: got %q, want %q", c.source, c.cluster, got, c.want)
		}
	}
}
