package netlab

import "testing"

// Two nodes of a cluster got the same port now and then: the first did not listen on it yet.
func TestNoPortIsGivenTwice(t *testing.T) {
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
