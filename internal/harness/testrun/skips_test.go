package main

import "testing"

func TestSkipsAreGroupedByReason(t *testing.T) {
	var s skips
	s.add("p TestA", "    a_test.go:1: needs root\n")
	s.add("p TestB", "    b_test.go:2: needs FUSE\n")
	s.add("q TestC", "    c_test.go:3: needs root\n")
	want := "SKIP  p TestA\n    a_test.go:1: needs root\n    and 1 more for the same reason\n" +
		"SKIP  p TestB\n    b_test.go:2: needs FUSE\n"
	if got := s.String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
