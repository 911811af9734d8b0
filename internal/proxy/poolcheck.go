package proxy

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// An idle session that cannot migrate is closed with an error, which its client reads as the next response.
// If that is the response to a pool's COM_PING, most pools discard the connection. SQLAlchemy does so only for
// a few error codes, and otherwise fails the request. Its connections are therefore closed without an
// error, as after a KILL.

// pythonDrivers has the connection attribute _client_name of the drivers that SQLAlchemy uses.
var pythonDrivers = []string{"pymysql", "aiomysql", "asyncmy", "mysql-connector-python", "libmysql", "libmariadb"}

// poolCheck predicts whether a client's next command is COM_PING. The session's mu guards it.
type poolCheck struct {
	pings    bool // the client has sent one
	pinging  bool // its last command is one
	returned bool // its last command is the ROLLBACK with which a pool takes a connection back
}

func (c *poolCheck) observe(packet []byte) {
	const rollback, maxPrefix = "ROLLBACK", 3 // the command's code, and an empty list of query attributes
	payload := packet[wire.HeaderSize:]
	c.pinging = len(payload) == 1 && payload[0] == wire.ComPing
	c.pings = c.pings || c.pinging
	prefix := len(payload) - len(rollback)
	c.returned = prefix > 0 && prefix <= maxPrefix && bytes.EqualFold(payload[prefix:], []byte(rollback))
}

// errorDefeatsPoolCheck reports whether the session should be closed without an error. The caller holds mu.
func (s *session) errorDefeatsPoolCheck() bool {
	c := s.inbound.poolCheck
	idle := !s.needsServer()
	if !c.pinging && !(idle && (c.pings || c.returned)) {
		return false
	}
	for _, name := range pythonDrivers {
		if bytes.Contains(s.handshake.Login.Attributes, wire.AppendString(wire.AppendString(nil, "_client_name"), name)) {
			return true
		}
	}
	return false
}
