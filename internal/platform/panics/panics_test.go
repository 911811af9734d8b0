package panics

import (
	"log/slog"
	"strings"
	"testing"
)

func TestOnlyPlantedPanicsAreRecoveredInTests(t *testing.T) {
	var out strings.Builder
	log, before := slog.New(slog.NewTextHandler(&out, nil)), Count()
	err := Confine(log, func() error { panic(Planted{}) })
	if err != ErrRecovered || Count() != before+1 || !strings.Contains(out.String(), "panics_test.go") {
		t.Errorf("%v, count %d, log %s", err, Count(), out.String())
	}
	defer func() {
		if recover() == nil {
			t.Error("an unexpected panic would not fail its test")
		}
	}()
	Confine(log, func() error { panic("bug") })
}
