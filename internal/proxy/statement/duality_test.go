package statement

import (
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestDualityViewIsReadLikeAViewButChangesAllItsTables(t *testing.T) {
	const definition = "CREATE JSON DUALITY VIEW v AS SELECT JSON_DUALITY_OBJECT(WITH (INSERT, UPDATE, NO DELETE) '_id': id, 'lines': " +
		"(SELECT JSON_ARRAYAGG(JSON_DUALITY_OBJECT(WITH (INSERT, UPDATE, DELETE) 'id': l.id)) FROM shop.line l WHERE l.cart = cart.id)) FROM cart"
	programs := Programs(definition, sqltext.Mode{})
	var read Effects
	var fired []Name
	for _, p := range programs {
		if p.Name == NameOf("v") {
			read |= p.Effects
		}
		if p.Name == NameOf("v")^triggerEvents[1].mask {
			fired = p.Uses
		}
	}
	if read&(NeedsMaster|MayWrite|MustNotExplain) != 0 || programs[0].Inputs.Access.Writes {
		t.Errorf("a query of the view has the effects %#x", read)
	}
	if got, want := programs[0].Inputs.Access.Targets, []Table{{"shop", "line"}, {"", "cart"}}; !slices.Equal(got, want) {
		t.Errorf("the view can store the defaults of %v, want %v", got, want)
	}
	for _, e := range triggerEvents {
		if !slices.Contains(fired, NameOf("line")^e.mask) {
			t.Errorf("an UPDATE of the view does not fire the %s triggers of its tables", e.keyword)
		}
	}
}
