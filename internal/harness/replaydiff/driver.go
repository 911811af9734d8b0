package replaydiff

import (
	"context"
	"encoding/binary"
	"io"
	"net"

	"github.com/go-sql-driver/mysql"
)

// maxPacket is the driver's limit for a packet. It sends a longer parameter in parts, with COM_STMT_SEND_LONG_DATA.
const maxPacket = 4096

// The steps with the protocol setOption.
const (
	enableBatches  = "MYSQL_OPTION_MULTI_STATEMENTS_ON"
	disableBatches = "MYSQL_OPTION_MULTI_STATEMENTS_OFF"
)

// socketKey is the key of the context value through which a login reveals its connection.
type socketKey struct{}

// Configure adapts the driver's configuration, which must not use TLS or compression. A Connector must call it.
func (c Client) Configure(cfg *mysql.Config) {
	cfg.ClientFoundRows = c.FoundRows
	cfg.MultiStatements = c.Batches
	cfg.MaxAllowedPacket = maxPacket
	cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if socket, ok := ctx.Value(socketKey{}).(*net.Conn); ok {
			*socket = conn
		}
		return conn, err
	}
}

// sendOption sends COM_SET_OPTION, for which the driver has no method. The driver must be idle.
func sendOption(ctx context.Context, socket net.Conn, option string) response {
	const comSetOption = 0x1b
	const errorMark, messageOffset = 0xff, 9
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	packet := []byte{3, 0, 0, 0, comSetOption, 0, 0}
	if option == disableBatches {
		packet[5] = 1
	}
	if _, err := socket.Write(packet); err != nil {
		return failure(err)
	}
	header := make([]byte, 4)
	if _, err := io.ReadFull(socket, header); err != nil {
		return failure(err)
	}
	payload := make([]byte, binary.LittleEndian.Uint16(header))
	if _, err := io.ReadFull(socket, payload); err != nil {
		return failure(err)
	}
	if len(payload) > messageOffset && payload[0] == errorMark {
		return response{code: binary.LittleEndian.Uint16(payload[1:]), message: string(payload[messageOffset:])}
	}
	return response{}
}
