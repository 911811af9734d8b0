package proxy

import "testing"

func TestReaderWithTableLocksIsActive(t *testing.T) {
	n, _ := masterNode(t, nil)
	n.SetLocal(true, "")
	db := openDB(t, n.ro, "blank", nil)
	for i, text := range []string{"LOCK TABLES k READ", "UNLOCK TABLES"} {
		if _, err := db.Exec(text); err != nil {
			t.Fatal(err)
		}
		if got := n.localReaders()[0].active; got != (i == 0) {
			t.Errorf("after %s, the reader is active: %v", text, got)
		}
	}
}
