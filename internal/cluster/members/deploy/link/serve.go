package link

import (
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Handlers maps the names of operations to their implementations.
type Handlers map[string]func(ctx context.Context, arguments []byte, s Streams) (any, error)

// Handle adds the implementation of an operation.
func (op Operation[Request, Result]) Handle(h Handlers, run func(context.Context, Request, Streams) (Result, error)) {
	h[string(op)] = func(ctx context.Context, arguments []byte, s Streams) (any, error) {
		var req Request
		if err := json.Unmarshal(arguments, &req); err != nil {
			return nil, fmt.Errorf("decode request: %w", err)
		}
		return run(ctx, req, s)
	}
}

// Serve runs the operations that a client calls, until r ends, the client is silent, or ctx ends. It
// then cancels the running operation, and waits for it.
func Serve(ctx context.Context, r io.Reader, w io.Writer, h Handlers) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out := &sender{encoder: gob.NewEncoder(w)}
	frames := make(chan frame)
	go readFrames(ctx, r, frames)
	_, inputs := io.Pipe()
	defer func() { inputs.CloseWithError(io.ErrUnexpectedEOF) }()
	for {
		var f frame
		open := false
		select {
		case f, open = <-frames:
		case <-time.After(SilenceLimit):
		case <-ctx.Done():
		}
		switch {
		case !open:
			return
		case f.Kind == request:
			in, next := io.Pipe()
			inputs = next
			running.Go(func() {
				defer in.Close() //nolint:errcheck // discards the rest of the input
				streams := Streams{In: in, Out: stream{out, output}, Progress: stream{out, progress}}
				_ = out.send(h.run(ctx, f, streams)) // if the link is broken, r ends too
			})
		case f.Kind == input:
			_, _ = inputs.Write(f.Data) // fails if the operation has ended early
		case f.Kind == inputEnd:
			_ = inputs.Close()
		}
	}
}

// readFrames decodes frames until r or ctx ends, and then closes the channel.
func readFrames(ctx context.Context, r io.Reader, frames chan<- frame) {
	defer close(frames)
	decoder := gob.NewDecoder(r)
	for {
		var f frame
		if decoder.Decode(&f) != nil {
			return
		}
		select {
		case frames <- f:
		case <-ctx.Done():
			return
		}
	}
}

// run executes a request, and returns its result or failure.
func (h Handlers) run(ctx context.Context, f frame, s Streams) frame {
	run := h[f.Text]
	if run == nil {
		return frame{Kind: failure, Data: fmt.Appendf(nil, "the program has no operation %q", f.Text)}
	}
	res, err := run(ctx, f.Data, s)
	var data []byte
	if err == nil {
		data, err = json.Marshal(res)
	}
	if err != nil {
		reason, remedy := hint.Split(err)
		return frame{Kind: failure, Text: remedy, Data: []byte(reason)}
	}
	return frame{Kind: result, Data: data}
}
