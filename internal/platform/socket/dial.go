package socket

import (
	"context"
	"errors"
	"net"
)

// DialFirst connects to the first reachable address. The dialer's timeout applies separately to
// each address. If no address is reachable, the error includes every failure.
func DialFirst(ctx context.Context, d *net.Dialer, addrs ...string) (net.Conn, error) {
	if len(addrs) == 0 {
		return nil, errors.New("there is no address to connect to")
	}
	var errs []error
	for _, addr := range addrs {
		c, err := d.DialContext(ctx, "tcp", addr)
		if err == nil {
			return c, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}
