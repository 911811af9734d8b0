package proxy

import (
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// The chunks of a compressed response are numbered from the last chunk of its command. The proxy
// may read a command while it still sends the previous response, so the numbering changes only when
// the command's turn has come. Only the goroutine of inbound.run replaces session.client, so that
// goroutine needs no lock to read it.

// beginCompressedResponse is called by inbound.run before it dispatches a command.
func (s *session) beginCompressedResponse() {
	if c, ok := s.client.(*wire.Compressed); ok {
		s.writing.Lock() // the previous response may still be on its way
		defer s.writing.Unlock()
		c.AnswerLastChunk()
	}
}

// continueCompressedExchange is called by inbound.run for a packet that does not begin a command.
func (s *session) continueCompressedExchange() {
	if c, ok := s.client.(*wire.Compressed); ok {
		c.AnswerLastChunk()
	}
}

// numberCompressedError prepares for an error that ends the session between two responses. The client
// reads it as the response to the command that it has sent, or else to its next one. The caller
// holds mu, and inbound.run has returned.
func (s *session) numberCompressedError() {
	c, ok := s.client.(*wire.Compressed)
	switch {
	case !ok:
	case s.hasNewCommand(), s.handshake.Phase != protocol.PhaseCommand:
		c.AnswerLastChunk()
	default:
		c.AnswerNextChunk()
	}
}
