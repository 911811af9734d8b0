package api

import (
	"errors"
	"testing"
	"time"
)

func TestSecondsJSONEncoding(t *testing.T) {
	for in, want := range map[string]Seconds{"0.900": Seconds(900 * time.Millisecond), "-1": Seconds(-time.Second), "2": Seconds(2 * time.Second)} {
		var s Seconds
		if err := s.UnmarshalJSON([]byte(in)); err != nil || s != want {
			t.Errorf("%s: %v, %v", in, s, err)
		}
	}
	for _, in := range []string{"", "x", "NaN", "1e300", `"1s"`, "null"} {
		var s Seconds
		if err := s.UnmarshalJSON([]byte(in)); err == nil {
			t.Errorf("%s accepted as %v", in, s)
		}
	}
}

// An error with several causes must not look like several messages.
func TestErrorReasonIsOneLine(t *testing.T) {
	e := ToError(errors.Join(errors.New("not connected"), errors.New("no route to host")))
	if e.Reason != "not connected; no route to host" {
		t.Errorf("%q", e.Reason)
	}
}
