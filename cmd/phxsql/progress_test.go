package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/recovery/restore"
)

func TestRestoreDoesNotPrintSameProgressLineTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		show := showRestore(&out)
		for second := range int64(30) {
			if second < 7 {
				show(restore.Progress{Phase: "copy", Done: second, Total: 7})
			} else {
				show(restore.Progress{Phase: "log", Done: 3, Total: 3})
			}
			<-time.After(time.Second)
		}
		if want := "data: 0 B of 7 B\ndata: 5 B of 7 B\nlog: 3 of 3 entries\n"; out.String() != want {
			t.Errorf("got %q, want %q", &out, want)
		}
	})
}
