package sqladmin

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestStatementsThatEndAGeneration(t *testing.T) {
	for statement, want := range map[string]bool{
		"SET GLOBAL time_zone = ?":                     true,
		"SET GLOBAL init_connect = DEFAULT":            true,
		"SET GLOBAL read_only = ON, time_zone = 'UTC'": true,
		"SET GLOBAL super_read_only = ON":              false,
		"SET PERSIST_ONLY time_zone = ?":               false,
	} {
		if changesGlobals(statement) != want {
			t.Errorf("want %v for %s", want, statement)
		}
	}
}

func TestGenerationIsUnknownWhileAValueMayChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Client{globals: new(globalChanges)}
		seen := map[uint64]bool{0: true}
		expect := func(known bool, when string) {
			generation := c.GlobalsGeneration()
			if (known && seen[generation]) || (!known && generation != 0) {
				t.Errorf("the generation is %d %s", generation, when)
			}
			seen[generation] = true
		}
		expect(true, "at first")
		c.globals.begin()
		expect(false, "during a change")
		c.globals.end(nil)
		expect(true, "after it")
		c.ResetGlobals()
		expect(true, "after a restart")
		c.globals.begin()
		c.globals.end(context.DeadlineExceeded)
		expect(false, "after a change without a response")
		<-time.After(lateChange)
		expect(true, "much later")
	})
}
