package proxy

import "github.com/phxsql/phxsql/internal/mysql/wire"

// The compression of a client's session ends at the node that it is connected to, as its TLS does. The
// server is not asked for any, and the session is followed like all others.

const capsCompress = wire.CapCompress | wire.CapZstdCompress

// withoutCompression changes a login, or a request for TLS, so that the server uses none.
func withoutCompression(packet []byte) {
	packet[wire.HeaderSize] &^= wire.CapCompress
	packet[wire.HeaderSize+3] &^= wire.CapZstdCompress >> 24
}

// unpack makes the client's connection a compressed one when its login has asked for that. The client
// goes on with plain packets until the server has answered the login. The caller holds mu, and the
// server has not got the login yet.
func unpack(s *session) {
	if s.talk.compression == 0 || s.talk.compressed != nil {
		return
	}
	s.talk.compressed = wire.NewCompressed(s.client, s.talk.compression)
	s.client = s.talk.compressed
}
