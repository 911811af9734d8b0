package link

import (
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Conn is the client's end of a link. It runs one operation at a time.
type Conn struct {
	calling sync.Mutex
	sender  *sender
	decoder *gob.Decoder
	// end closes the transport, and returns the reason why it has failed, if that is known. It may be
	// called repeatedly.
	end func() error
}

// NewConn returns a link to a server that reads from w and writes to r. The function end must make
// reads and writes fail. The link ends with ctx.
func NewConn(ctx context.Context, r io.Reader, w io.Writer, end func() error) *Conn {
	ctx, cancel := context.WithCancel(ctx)
	c := &Conn{sender: &sender{encoder: gob.NewEncoder(w)}, decoder: gob.NewDecoder(r)}
	c.end = sync.OnceValue(func() error {
		cancel()
		return end()
	})
	context.AfterFunc(ctx, c.Close)
	go func() { // ends with ctx
		for range retry.Every(ctx, heartbeatInterval) {
			_ = c.sender.send(frame{Kind: heartbeat}) // the next call reports the error
		}
	}()
	return c
}

// Close ends the link, and cancels a running operation.
func (c *Conn) Close() { _ = c.end() }

// Operation names a function on the server, and gives the types of its argument and result.
type Operation[Request, Result any] string

// Call runs the operation. If ctx ends first, the link is closed.
func (op Operation[Request, Result]) Call(ctx context.Context, c *Conn, req Request, s Streams) (res Result, err error) {
	arguments, err := json.Marshal(req)
	if err != nil {
		return res, fmt.Errorf("encode request: %w", err)
	}
	c.calling.Lock()
	defer c.calling.Unlock()
	defer context.AfterFunc(ctx, c.Close)()
	sent := make(chan error, 1)
	go func() { sent <- c.sendCall(frame{Kind: request, Text: string(op), Data: arguments}, s.In) }()
	last, err := c.receive(s)
	if err != nil {
		c.Close()
	}
	err = errors.Join(<-sent, err)
	switch {
	case err != nil && ctx.Err() != nil:
		return res, ctx.Err()
	case err != nil && c.end() != nil:
		return res, fmt.Errorf("the connection was lost: %w", c.end())
	case err != nil:
		return res, fmt.Errorf("the connection was lost: %w", err)
	case last.Kind == failure:
		return res, hint.Add(errors.New(string(last.Data)), last.Text)
	}
	if err := json.Unmarshal(last.Data, &res); err != nil {
		return res, fmt.Errorf("decode result: %w", err)
	}
	return res, nil
}

// sendCall sends a request and its input. If the input cannot be read, it closes the link, so that
// the server does not take a part for the whole.
func (c *Conn) sendCall(f frame, in io.Reader) error {
	err := c.sender.send(f)
	if err == nil && in != nil {
		_, err = io.Copy(stream{c.sender, input}, in)
	}
	if err == nil {
		err = c.sender.send(frame{Kind: inputEnd})
	}
	if err != nil {
		c.Close()
	}
	return err
}

// receive passes the server's streams on, and returns the frame that ends the call.
func (c *Conn) receive(s Streams) (frame, error) {
	for {
		var f frame
		err := c.decoder.Decode(&f)
		switch {
		case err != nil, f.Kind == result, f.Kind == failure:
			return f, err
		case f.Kind == output && s.Out != nil:
			if _, err := s.Out.Write(f.Data); err != nil {
				return f, err
			}
		case f.Kind == progress && s.Progress != nil:
			_, _ = s.Progress.Write(f.Data) // an operation does not depend on its messages
		}
	}
}
