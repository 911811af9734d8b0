// Package link runs operations on another machine, as root, through one SSH session.
//
// Dial starts the system's ssh, copies a program into an unlinked file on the machine, and runs it.
// That program calls Serve. Both sides then exchange frames over the session's standard input and
// output, so that no value appears on a command line. When the session ends, the running operation
// is canceled, and nothing of the link remains on the machine.
package link

import (
	"encoding/gob"
	"io"
	"sync"
	"time"
)

const (
	// heartbeatInterval is the interval of the client's heartbeats. A server that receives nothing for
	// SilenceLimit ends, because the client's machine may have failed without closing the session.
	heartbeatInterval = 5 * time.Second
	SilenceLimit      = time.Minute
	// maxData is the maximum number of bytes of a stream in one frame.
	maxData = 256 << 10
)

// kind is the type of a frame. A call is a request, any number of inputs and an inputEnd. The
// server answers with any number of outputs and progress messages, and a result or a failure.
type kind uint8

const (
	heartbeat kind = iota
	request        // Text names the operation, and Data holds its arguments as JSON
	input
	inputEnd
	output
	progress
	result  // Data holds JSON
	failure // Data holds the reason, and Text the hint
)

// frame is the unit of transmission. Both sides have the same version, so it has no stable encoding.
type frame struct {
	Kind kind
	Text string
	Data []byte
}

// sender writes frames. It is safe for concurrent use.
type sender struct {
	mu      sync.Mutex
	encoder *gob.Encoder
}

func (s *sender) send(f frame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.encoder.Encode(f)
}

// stream is a writer that sends frames of one kind.
type stream struct {
	*sender
	kind kind
}

func (s stream) Write(b []byte) (int, error) {
	for sent := 0; sent < len(b); sent += maxData {
		if err := s.send(frame{Kind: s.kind, Data: b[sent:min(sent+maxData, len(b))]}); err != nil {
			return sent, err
		}
	}
	return len(b), nil
}

// Streams are the data that an operation transfers besides its arguments and its result. A caller
// may leave each of them nil.
type Streams struct {
	In       io.Reader
	Out      io.Writer
	Progress io.Writer // receives lines for the user
}
