package netlab

import "testing"

// FreePorts must not return a port again, even if the first caller is not listening on it yet.
func TestNoPortIsAllocatedTwice(t *testing.T) {
	seen := map[int]bool{}
	for range 1500 {
		ports, err := FreePorts(Loopback(), 4)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range ports {
			if seen[p] {
				t.Fatalf("port %d came twice", p)
			}
			seen[p] = true
		}
	}
}
