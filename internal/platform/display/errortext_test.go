package display

import "testing"

func TestErrorTextOmitsNamesOfCalls(t *testing.T) {
	for text, want := range map[string]string{
		"dial: dial tcp 10.0.0.2:3308: connect: connection refused":          "cannot connect to 10.0.0.2:3308: connection refused",
		"dial tcp [fd00::2]:3308: i/o timeout":                               "cannot connect to [fd00::2]:3308: i/o timeout",
		"dial: dial tcp: lookup db2 on 10.0.0.53:53: no such host":           "cannot resolve db2: no such host",
		"read tcp 10.0.0.1:5->10.0.0.2:3308: read: connection reset by peer": "lost the connection to 10.0.0.2:3308: connection reset by peer",
		"member 1: call active_sessions on node 1: list sessions: dial unix /d/mysqld.sock: connect: no such file or directory": "member 1: " +
			"list sessions: mysqld is not running",
		`--last: strconv.ParseInt: parsing "x": invalid syntax`: "--last: expected an integer",
		"the time: 10:00": "the time: 10:00",
	} {
		if got := ErrorText(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}
