package hostedmysql

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// endpoint relays clients to the server. It adds the network's delay, and refuses the statement
// that no privilege of a stock server can single out.
type endpoint struct {
	listener          net.Listener
	server            string
	refusesGlobalLock bool
	delay             atomic.Int64

	cancel context.CancelFunc
	relays sync.WaitGroup
}

const (
	globalLock = "FLUSH TABLES WITH READ LOCK"
	// refusal replaces globalLock. willbryant/kitchen_sync#86 reports this error for the statement.
	refusal = "SIGNAL SQLSTATE '28000' SET MYSQL_ERRNO = 1045, MESSAGE_TEXT = 'Access denied for user (using password: YES)'"
)

func listen(server string, refusesGlobalLock bool) (*endpoint, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort(netlab.Loopback(), "0"))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	e := &endpoint{listener: listener, server: server, refusesGlobalLock: refusesGlobalLock, cancel: cancel}
	e.relays.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			e.relays.Go(func() { e.relay(ctx, client) })
		}
	})
	return e, nil
}

func (e *endpoint) close() {
	_ = e.listener.Close()
	e.cancel()
	e.relays.Wait()
}

// relay serves one client until either side disconnects.
func (e *endpoint) relay(ctx context.Context, client net.Conn) {
	defer client.Close()
	defer context.AfterFunc(ctx, func() { _ = client.Close() })()
	server, err := net.Dial("tcp", e.server)
	if err != nil {
		return
	}
	defer server.Close()
	e.relays.Go(func() {
		_, _ = io.Copy(client, server)
		_ = client.Close()
	})
	for {
		if e.forwardPacket(ctx, client, server) != nil {
			return
		}
	}
}

// forwardPacket forwards one packet: a length (u24), a sequence number (u8) and the payload.
func (e *endpoint) forwardPacket(ctx context.Context, client io.Reader, server io.Writer) error {
	var header [4]byte
	if _, err := io.ReadFull(client, header[:]); err != nil {
		return err
	}
	payload := make([]byte, binary.LittleEndian.Uint32(header[:])&0xffffff)
	if _, err := io.ReadFull(client, payload); err != nil {
		return err
	}
	// Only the command byte and the two counts of query attributes may precede the statement.
	if head, found := bytes.CutSuffix(payload, []byte(globalLock)); found && len(head) <= 3 && e.refusesGlobalLock {
		payload = append(head, refusal...)
	}
	if err := retry.Sleep(ctx, time.Duration(e.delay.Load())); err != nil {
		return err
	}
	packet := binary.LittleEndian.AppendUint32(nil, uint32(len(payload))|uint32(header[3])<<24)
	_, err := server.Write(append(packet, payload...))
	return err
}
