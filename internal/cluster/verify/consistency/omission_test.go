package consistency

import "testing"

func TestOmissionConcernsOnlyItsOwnTable(t *testing.T) {
	order, orders := Table{Schema: "shop", Name: "order"}, Table{Schema: "shop", Name: "orders"}
	for want, entry := range map[string]string{
		"shop.orders: locked":           omission(orders, "locked"),
		"shop.orders on node 2: locked": omissionOn(orders, 2, "locked"),
	} {
		if entry != want {
			t.Errorf("got %q, but earlier releases write %q", entry, want)
		}
		if list := []string{entry}; !omits(list, orders) || omits(list, order) {
			t.Errorf("%q is attributed to the wrong table", entry)
		}
	}
}
