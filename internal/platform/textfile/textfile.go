// Package textfile decodes the small text files that people write with an editor, such as
// configurations, passwords, tokens and keys.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"

	encodings "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxSize is the maximum file size in bytes.
const maxSize = 1 << 20

// Read returns the content of a file, which may be a pipe, after Decode.
func Read(path string) (string, error) {
	data, err := ReadBytes(path, maxSize)
	return Decode(data), err
}

// ReadBytes returns the content of a file unchanged, or an error if it exceeds a limit in bytes.
func ReadBytes(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(data) > limit {
		return nil, fmt.Errorf("%s is too large: the limit is %d bytes", path, limit)
	}
	return data, nil
}

// Decode converts UTF-16 with a byte order mark to UTF-8, removes the byte order mark, and converts
// line endings to line feeds. Invalid UTF-16 becomes U+FFFD. Other bytes are unchanged.
func Decode(data []byte) string { return lineEnds.Replace(string(toUTF8(data))) }

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// DecodeExactly is for text in which any character can be data, such as SQL or a password. Unlike
// Decode, it keeps carriage returns, and refuses UTF-16 that yields U+FFFD.
func DecodeExactly(data []byte) (string, error) {
	text, replacement := toUTF8(data), []byte("\ufffd")
	if bytes.Count(text, replacement) > bytes.Count(data, replacement) {
		return "", errors.New("the UTF-16 text has an invalid character")
	}
	return string(text), nil
}

func toUTF8(data []byte) []byte {
	text, _, _ := transform.Bytes(encodings.BOMOverride(transform.Nop), data) // these decoders never fail
	return text
}

// Trim removes leading and trailing white space and invisible characters from a value.
func Trim(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) })
}
