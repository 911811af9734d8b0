package link

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

const (
	echo   Operation[string, int64]    = "echo"
	refuse Operation[string, struct{}] = "refuse"
	hang   Operation[string, struct{}] = "hang"
)

// serve starts a server. The channel receives the error of each echo, and is closed when it has ended.
func serve(t *testing.T) (net.Conn, chan error) {
	client, server := net.Pipe()
	ended := make(chan error, 1)
	h := Handlers{}
	echo.Handle(h, func(_ context.Context, _ string, s Streams) (int64, error) {
		n, err := io.Copy(s.Out, s.In)
		ended <- err
		return n, err
	})
	refuse.Handle(h, func(_ context.Context, why string, _ Streams) (struct{}, error) {
		return struct{}{}, hint.Add(errors.New(why), "a remedy")
	})
	hang.Handle(h, func(ctx context.Context, _ string, _ Streams) (struct{}, error) {
		<-ctx.Done()
		return struct{}{}, ctx.Err()
	})
	go func() {
		defer close(ended)
		defer server.Close()
		Serve(t.Context(), server, server, h)
	}()
	return client, ended
}

func TestCallsTransferStreamsAndErrors(t *testing.T) {
	client, ended := serve(t)
	c := NewConn(t.Context(), client, client, client.Close)
	data := strings.Repeat("0123456789", maxData)
	_, err := refuse.Call(t.Context(), c, "a reason", Streams{In: strings.NewReader(data)})
	if err == nil || err.Error() != "a reason" || hint.Of(err) != "a remedy" {
		t.Errorf("a refusal that reads no input: %v", err)
	}
	var out bytes.Buffer
	n, err := echo.Call(t.Context(), c, "", Streams{In: strings.NewReader(data), Out: &out})
	if err != nil || <-ended != nil || int(n) != len(data) || out.String() != data {
		t.Errorf("echo: %d bytes, %v", n, err)
	}
	_, err = echo.Call(t.Context(), c, "", Streams{In: io.MultiReader(strings.NewReader("a part"), iotest.ErrReader(io.ErrNoProgress))})
	if err == nil || <-ended == nil {
		t.Errorf("a part of the input passes for the whole: %v", err)
	}
}

func TestServerEndsOnlyWithItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, ended := serve(t)
		ctx, cancel := context.WithTimeout(t.Context(), 10*SilenceLimit)
		defer cancel()
		if _, err := hang.Call(ctx, NewConn(t.Context(), client, client, client.Close), "", Streams{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a long operation: %v", err)
		}
		<-ended

		began := time.Now()
		_, ended = serve(t)
		<-ended
		if took := time.Since(began); took != SilenceLimit {
			t.Errorf("a silent client is given up after %v", took)
		}
	})
}
