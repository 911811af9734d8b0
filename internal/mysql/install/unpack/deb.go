package unpack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// A Debian package is an ar archive; see deb(5). Its members follow arMagic, each with this header in
// ASCII, and padded to an even length:
//
//	0      16                        48     58    60
//	+------+-------------------------+------+-----+
//	| name | time, owner, group, mode| size | `\n |
//	+------+-------------------------+------+-----+
const arMagic = "!<arch>\n"

// Deb unpacks the files of a Debian package. It runs none of the package's scripts.
func (t Target) Deb(ctx context.Context, r io.Reader) error {
	magic := make([]byte, len(arMagic))
	if _, err := io.ReadFull(r, magic); err != nil || string(magic) != arMagic {
		return errors.New("it is not a Debian package")
	}
	for {
		var header [60]byte
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return fmt.Errorf("find the package's data: %w", err)
		}
		size, err := strconv.ParseInt(strings.TrimSpace(string(header[48:58])), 10, 64)
		if err != nil || size < 0 {
			return fmt.Errorf("find the package's data: invalid size %q", header[48:58])
		}
		if strings.HasPrefix(string(header[:16]), "data.tar") {
			return t.Tar(ctx, io.LimitReader(r, size))
		}
		if _, err := io.CopyN(io.Discard, r, size+size%2); err != nil {
			return fmt.Errorf("find the package's data: %w", err)
		}
	}
}
