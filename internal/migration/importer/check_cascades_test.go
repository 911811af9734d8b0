package importer

import (
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func TestCascadeCyclesAreFound(t *testing.T) {
	var keys []catalog.ForeignKey
	for _, k := range [][3]string{
		{"post", "remark", "CASCADE"}, {"remark", "remark", "CASCADE"}, {"remark", "vote", "CASCADE"},
		{"a", "b", "CASCADE"}, {"b", "a", ""}, {"staff", "staff", "SET NULL"},
	} {
		keys = append(keys, catalog.ForeignKey{Parent: table.Name{Schema: "s", Name: k[0]}, Child: table.Name{Schema: "s", Name: k[1]}, OnDelete: k[2]})
	}
	if got := cascadeCycles(keys); !slices.Equal(got, []string{"s.a", "s.b", "s.remark"}) {
		t.Error(got)
	}
}
