package header

import (
	"fmt"
	"testing"
)

func FuzzBalancer(f *testing.F) {
	f.Add([]byte("PROXY TCP4 203.0.113.5 127.0.0.1 1234 3306\r\n"))
	f.Add([]byte(hopSignature + "\x21\x11\x00\x0c\xcb\x00\x71\x05\x7f\x00\x00\x01\x04\xd2\x0c\xea"))
	f.Fuzz(func(t *testing.T, b []byte) {
		a, n, err := ParseBalancer(b)
		if n > len(b) || (err != nil && (n > 0 || a.IsValid())) {
			t.Fatal(fmt.Sprint(a, n, err))
		}
		if n > 0 {
			IsHop(b[:n])
		}
	})
}
