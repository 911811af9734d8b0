package keyring

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha512"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// An encrypted binary log has a header of 512 bytes, which positions in the log do not count:
//
//	| fd "bin" | version 1 | 1, length, key name | 2, password (32) | 3, IV (16) | zeros |
//
// The named key encrypts the password with AES-256-CBC. The rest of the file is a whole binary log in AES-256-CTR. The
// SHA-512 digest of the password supplies its key, and then the upper half of the counter.
const (
	encryptedMagic = "\xfdbin"
	headerPrefix   = encryptedMagic + "\x01\x01"
	headerSize     = 512
	keySize        = 32
	passwordTag    = 2
	ivTag          = 3
)

// Binlog returns the plain content of a binary log file, which may be encrypted with one of the keys. For
// a header that a crash has left incomplete, the error is binlog.ErrMalformed.
func Binlog(file io.ReaderAt, keys Keys) (*io.SectionReader, error) {
	header := make([]byte, headerSize)
	n, err := file.ReadAt(header, 0)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, fmt.Errorf("read binary log: %w", err)
	case !bytes.HasPrefix(header, []byte(encryptedMagic)):
		return io.NewSectionReader(file, 0, math.MaxInt64), nil
	case n < headerSize:
		return nil, fmt.Errorf("decrypt binary log: incomplete header: %w", binlog.ErrMalformed)
	}
	password, err := filePassword(header, keys)
	if err != nil {
		return nil, fmt.Errorf("decrypt binary log: %w", err)
	}
	digest := sha512.Sum512(password)
	block, err := aes.NewCipher(digest[:keySize])
	if err != nil {
		return nil, fmt.Errorf("decrypt binary log: %w", err)
	}
	return io.NewSectionReader(decrypter{file, block, [8]byte(digest[keySize:])}, 0, math.MaxInt64-headerSize), nil
}

func filePassword(header []byte, keys Keys) ([]byte, error) {
	fields, known := bytes.CutPrefix(header, []byte(headerPrefix))
	name := string(fields[1:][:fields[0]])
	fields = fields[1+len(name):]
	if !known || fields[0] != passwordTag || fields[1+keySize] != ivTag {
		return nil, errors.New("its header has an unknown format")
	}
	key, _ := keys.find(name)
	value, err := hex.DecodeString(key.Hex)
	if err != nil || len(value) != keySize {
		return nil, fmt.Errorf("the keyring lacks the key %q", name)
	}
	block, err := aes.NewCipher(value)
	if err != nil {
		return nil, err
	}
	password := fields[1:][:keySize]
	cipher.NewCBCDecrypter(block, fields[2+keySize:][:aes.BlockSize]).CryptBlocks(password, password)
	return password, nil
}

type decrypter struct {
	file  io.ReaderAt
	block cipher.Block
	nonce [8]byte
}

func (d decrypter) ReadAt(b []byte, offset int64) (int, error) {
	n, err := d.file.ReadAt(b, headerSize+offset)
	stream := cipher.NewCTR(d.block, binary.BigEndian.AppendUint64(d.nonce[:], uint64(offset/aes.BlockSize)))
	skipped := make([]byte, offset%aes.BlockSize)
	stream.XORKeyStream(skipped, skipped)
	stream.XORKeyStream(b[:n], b[:n])
	return n, err
}
