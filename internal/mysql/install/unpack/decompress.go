package unpack

import (
	"bufio"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/mikelolasagasti/xz"
)

// maxWindow limits the memory that a compressed stream may demand. "xz -9" needs 64 MiB.
const maxWindow = 256 << 20

// Decompress recognizes gzip, xz, bzip2 and zstd by their first bytes, and passes other data through.
// Reading fails once ctx has ended.
func Decompress(ctx context.Context, r io.Reader) (io.ReadCloser, error) {
	in := bufio.NewReaderSize(cancelable{r, ctx.Err}, 1<<16)
	first, _ := in.Peek(8) // a shorter file is no archive
	switch head := string(first); {
	case strings.HasPrefix(head, "\x1f\x8b"):
		return gzip.NewReader(in)
	case strings.HasPrefix(head, "\xfd7zXZ"):
		plain, err := xz.NewReader(in, maxWindow)
		return io.NopCloser(plain), err
	case strings.HasPrefix(head, "BZh"):
		return io.NopCloser(bzip2.NewReader(in)), nil
	case strings.HasPrefix(head, "\x28\xb5\x2f\xfd"):
		plain, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return nil, err
		}
		return plain.IOReadCloser(), nil
	}
	return io.NopCloser(in), nil
}

type cancelable struct {
	r     io.Reader
	ended func() error
}

func (c cancelable) Read(p []byte) (int, error) {
	if err := c.ended(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}
