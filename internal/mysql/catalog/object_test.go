package catalog

import (
	"strings"
	"testing"
)

func TestScheduledEventsAreCreatedDisabled(t *testing.T) {
	const head, body = "CREATE DEFINER=`a`@`b` EVENT `e ON COMPLETION PRESERVE ENABLE` " +
		"ON SCHEDULE EVERY 1 DAY STARTS '2020-01-01 00:00:00' ON COMPLETION NOT PRESERVE ", " COMMENT 'ENABLE' DO SELECT 'ENABLE'"
	for status, on := range map[string]bool{"ENABLE": true, "DISABLE": false, "DISABLE ON SLAVE": false} {
		if got := (Object{Text: head + status + body}).disabledEvent(); got != strings.Replace(head, " ON COMPLETION NOT PRESERVE", "", 1)+"DISABLE"+body {
			t.Errorf("%s: %s", status, got)
		}
		if (Object{Text: head + status + body}).IsEnabled() != on {
			t.Errorf("IsEnabled with status %s = %v", status, !on)
		}
	}
}
