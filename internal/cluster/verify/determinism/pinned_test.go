package determinism

import "testing"

func TestTablesInSQLTextAreMatchedWithoutKnowingDefaultSchema(t *testing.T) {
	d := dependents{{qualifiedKey("shop", "a`b"): "shop.a`b", qualifiedKey("shop", "prices"): "shop.prices"}}
	for text, want := range map[string]bool{
		"COMMIT": false, "SELECT * FROM orders": false, "SELECT * FROM other.prices": false,
		"SELECT * FROM Prices": true, "DELETE FROM shop.prices": true, "TABLE `a``b`": true, "USE shop; TABLE prices": true,
	} {
		if got := d.mayBeIn(scriptOf(text)); got != want {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}
}
