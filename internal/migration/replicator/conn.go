package replicator

import (
	"bufio"
	"context"
	"errors"
	"net"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
)

const (
	dialTimeout = endpoint.Timeout // time limit for all steps before the binary log dump starts
	readBuffer  = 256 << 10
	maxResponse = 1 << 20 // maximum size in bytes of a packet that is received before the binary log dump
)

var errProtocol = errors.New("unexpected packet")

// login holds the addresses and credentials of the source server.
type login = endpoint.Endpoint

// conn is a connection on which the source server streams its binary log.
type conn struct {
	net.Conn
	br *bufio.Reader
}

// dial connects and logs in.
func dial(ctx context.Context, creds login) (*client.Conn, error) {
	return creds.Dial(ctx, client.Options{ReadBuffer: readBuffer, MaxPacket: maxResponse, LegacyAuth: true})
}
