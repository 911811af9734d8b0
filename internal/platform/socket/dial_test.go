package socket

import (
	"net"
	"strings"
	"testing"
)

func TestDialConnectsToFirstReachableAddress(t *testing.T) {
	var addrs []string
	for range 3 {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		if addrs = append(addrs, ln.Addr().String()); len(addrs) == 1 {
			_ = ln.Close() // close the listener to make the first address unreachable
		}
	}
	c, err := DialFirst(t.Context(), &net.Dialer{}, addrs...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got := c.RemoteAddr().String(); got != addrs[1] {
		t.Errorf("connected to %s of %v", got, addrs)
	}
	for _, none := range [][]string{nil, {addrs[0]}} {
		if _, err := DialFirst(t.Context(), &net.Dialer{}, none...); err == nil || (len(none) > 0 && !strings.Contains(err.Error(), none[0])) {
			t.Errorf("%v: %v", none, err)
		}
	}
}
