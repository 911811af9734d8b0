package endpoint

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/pki"
)

// errProbed ends a TLS handshake once the server has presented its certificate.
var errProbed = errors.New("the certificate has been read")

// NeedsPins reports whether the endpoint recognizes its server by pins, but has none yet.
func (e Endpoint) NeedsPins() bool { return e.TLS == TLSPinned && e.CA == "" && e.Pins == "" }

// Probe returns a pin for each address that responds, and sends no credentials. It fails if no
// address responds, or if a server lacks TLS.
func (e Endpoint) Probe(ctx context.Context) (pins pki.Pins, err error) {
	found, errs := make([]pki.Pin, len(e.Addrs)), make([]error, len(e.Addrs))
	var probing sync.WaitGroup
	for i, addr := range e.Addrs {
		probing.Go(func() { found[i], errs[i] = probe(ctx, addr) })
	}
	probing.Wait()
	for i, err := range errs {
		if LacksTLS(err) {
			return nil, err
		}
		if err == nil {
			pins = append(pins, found[i])
		}
	}
	if len(pins) == 0 {
		return nil, cmp.Or(append(errs, errNoAddress)...)
	}
	return pins, nil
}

func probe(ctx context.Context, addr string) (pin pki.Pin, err error) {
	conf := unverified()
	conf.VerifyConnection = func(cs tls.ConnectionState) error {
		pin = pki.PinOf(cs.PeerCertificates) // crypto/tls has refused an empty list
		return errProbed
	}
	nc, err := Endpoint{Addrs: []string{addr}}.connect(ctx)
	if err != nil {
		return pin, err
	}
	defer nc.Close() //nolint:errcheck // the handshake is never completed
	if _, err := handshake(ctx, nc, client.Options{MaxPacket: 1 << 16}, client.Config{TLS: conf}); !errors.Is(err, errProbed) {
		return pin, fmt.Errorf("connect to %s: %w", addr, err)
	}
	return pin, nil
}

// PortRequiresTLS reports whether a cluster's client port refuses clients without TLS. The port
// checks that before it parses a login, so an empty login suffices.
func (e Endpoint) PortRequiresTLS(ctx context.Context) (bool, error) {
	nc, err := e.connect(ctx)
	if err != nil {
		return false, err
	}
	defer nc.Close() //nolint:errcheck // the handshake is never completed
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	_ = nc.SetDeadline(time.Now().Add(Timeout))
	err = skipPacket(nc)
	if err == nil {
		_, err = nc.Write(wire.AppendPacket(nil, 1, make([]byte, wire.TLSRequestSize)))
	}
	if err == nil {
		err = skipPacket(nc)
	}
	switch refusal, ok := errors.AsType[*wire.Error](err); {
	case ok && refusal.Code == wire.CodeSecureTransportRequired:
		return true, nil
	case ok && strings.HasSuffix(refusal.Message, "Bad handshake"):
		return false, nil
	}
	return false, fmt.Errorf("ask %s whether it requires TLS: %w", nc.RemoteAddr(), cmp.Or(err, errors.New("unexpected response")))
}

// skipPacket reads a packet of the connection phase, and returns the error in it, if any.
func skipPacket(r io.Reader) error {
	head := make([]byte, wire.HeaderSize)
	if _, err := io.ReadFull(r, head); err != nil {
		return err
	}
	payload := make([]byte, min(wire.PayloadLen(head), 1<<16))
	if _, err := io.ReadFull(r, payload); err != nil {
		return err
	}
	if len(payload) > 0 && payload[0] == wire.MarkERR {
		if e, ok := wire.ParseError(payload); ok {
			return e
		}
	}
	return nil
}
