package archive

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"strings"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Backup data and log objects are sealed: checksummed as a whole, compressed, and encrypted with
// public keys whose secret keys the cluster does not have.
//
//	+--------------------------+------------------------------------------------+
//	| "phxsql sealed 1 age\n"  | age( zstd( content | SHA-256 of the content )) |
//	| "phxsql sealed 1 none\n" | zstd( content | SHA-256 of the content )       |
//	+--------------------------+------------------------------------------------+
const (
	sealedAge  = "phxsql sealed 1 age\n"
	sealedNone = "phxsql sealed 1 none\n"
)

// ErrDamaged means that an object is truncated or was modified.
var ErrDamaged = errors.New("it is damaged or truncated")

// ErrWrongKey means that an archive is encrypted for other keys.
var ErrWrongKey = errors.New("none of the keys can decrypt the archive")

// noKeyError is the ErrWrongKey of a reader that has no key at all.
type noKeyError struct{}

func (noKeyError) Error() string { return "the archive is encrypted, and no secret key is specified" }

func (noKeyError) Unwrap() error { return ErrWrongKey }

// Recipients are the public keys for which an archive is encrypted. The zero value disables
// encryption.
type Recipients struct{ list []age.Recipient }

// ParseRecipients parses the value of backup.public_key.
func ParseRecipients(text string) (Recipients, error) {
	list, err := config.ParsePublicKeys(text)
	return Recipients{list}, err
}

// names returns the public keys in sorted order.
func (r Recipients) names() []string {
	var keys []string
	for _, key := range r.list {
		keys = append(keys, fmt.Sprint(key))
	}
	slices.Sort(keys)
	return keys
}

// String returns the keys as a value of backup.public_key.
func (r Recipients) String() string { return cmp.Or(strings.Join(r.names(), ","), config.NoKey) }

// fingerprint identifies the set of public keys.
func (r Recipients) fingerprint() string {
	sum := sha256.Sum256([]byte(strings.Join(r.names(), " ")))
	return hex.EncodeToString(sum[:8])
}

// Keys are the secret keys that decrypt sealed objects.
type Keys struct {
	list     []age.Identity
	keyCache *KeyCache // if not nil, supplies the key of each object
}

// ParseKeys parses a file of secret keys in the format that NewKey returns.
func ParseKeys(text []byte) (Keys, error) {
	list, err := age.ParseIdentities(bytes.NewReader(text))
	if err != nil {
		return Keys{}, hint.Add(errors.New("the file contains no secret key"), "a key file has a line that begins with "+config.SecretKeyPrefix)
	}
	return Keys{list: list}, nil
}

// NewKey generates a key pair. It returns the public key, and the contents of a key file with both
// keys.
func NewKey() (public string, file []byte, err error) {
	id, err := age.GenerateX25519Identity() //nolint:staticcheck // every release and every version of age can use these keys
	if err != nil {
		return "", nil, fmt.Errorf("generate a key: %w", err)
	}
	public = id.Recipient().String()
	return public, fmt.Appendf(nil, "# decrypts the backups for public key %s\n%s\n", public, id), nil
}

// sealer checksums, compresses and encrypts a stream.
type sealer struct {
	z   *zstd.Encoder
	sum hash.Hash
	c   io.Closer // the encrypting writer; nil if the stream is not encrypted
}

// Seal returns a writer that seals its input and writes it to w. The output is complete once Close
// returns nil.
func Seal(w io.Writer, to Recipients) (io.WriteCloser, error) { return seal(w, to, Anchor{}) }

func seal(w io.Writer, to Recipients, link Anchor) (io.WriteCloser, error) {
	s := &sealer{sum: sha256.New()}
	head := sealedNone
	if len(to.list) > 0 {
		head = sealedAge
	}
	if _, err := io.WriteString(w, head); err != nil {
		return nil, fmt.Errorf("seal: %w", err)
	}
	if len(to.list) > 0 {
		c, err := age.Encrypt(w, to.list...)
		if err != nil {
			return nil, fmt.Errorf("seal: %w", err)
		}
		s.c, w = c, c
	}
	if _, err := w.Write(encodeLink(link)); err != nil {
		return nil, fmt.Errorf("seal: %w", err)
	}
	z, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(sealWindow))
	if err != nil {
		return nil, fmt.Errorf("seal: %w", err)
	}
	s.z = z
	return s, nil
}

// sealWindow is the zstd window size, which bounds the memory used for sealing and unsealing.
const sealWindow = 1 << 20

func (s *sealer) Write(b []byte) (int, error) {
	s.sum.Write(b)
	return s.z.Write(b)
}

func (s *sealer) Close() error {
	_, err := s.z.Write(s.sum.Sum(nil))
	err = errors.Join(err, s.z.Close())
	if s.c != nil {
		err = errors.Join(err, s.c.Close())
	}
	return err
}

// unsealer decrypts, decompresses and verifies a sealed stream.
type unsealer struct {
	link Anchor
	z    *zstd.Decoder
	sum  hash.Hash
	buf  []byte
	tail []byte // the bytes of buf that have not been returned yet; at the end of the stream, only the checksum remains
	err  error
}

// Unseal returns a reader of the content of a sealed stream. The content is verified only once the
// reader returns io.EOF. The caller must close the reader.
func Unseal(r io.Reader, keys Keys) (io.ReadCloser, error) {
	o, err := unseal(r, keys)
	if err != nil {
		return nil, err
	}
	return o, nil
}

func unseal(r io.Reader, keys Keys) (*unsealer, error) {
	head := make([]byte, len(sealedAge))
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, fmt.Errorf("open sealed content: %w", damaged(err))
	}
	switch {
	case string(head) == sealedAge:
		c, err := decrypt(r, keys)
		if err != nil {
			return nil, err
		}
		r = c
	case string(head) == sealedNone[:len(head)]:
		if _, err := io.ReadFull(r, make([]byte, len(sealedNone)-len(head))); err != nil {
			return nil, fmt.Errorf("open sealed content: %w", damaged(err))
		}
	default:
		return nil, fmt.Errorf("open sealed content: it begins with %q (was it written by a newer version of this program?): %w", head, ErrDamaged)
	}
	frames := bufio.NewReader(r)
	var link Anchor
	// The error is ignored here, because the zstd decoder reports a short read.
	if b, _ := frames.Peek(linkSize); len(b) == linkSize && bytes.HasPrefix(b, []byte(linkMagic)) {
		var err error
		if link, err = decodeLink([linkSize]byte(b)); err != nil {
			return nil, fmt.Errorf("open sealed content: %w", damaged(err))
		}
	}
	z, err := zstd.NewReader(frames, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(sealWindow), zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, fmt.Errorf("open sealed content: %w", damaged(err))
	}
	return &unsealer{link: link, z: z, sum: sha256.New(), buf: make([]byte, 64<<10)}, nil
}

func decrypt(r io.Reader, keys Keys) (io.Reader, error) {
	const next = "use --key-file with the file written by 'phxsql backup key'; " +
		"'phxsql backup list' names the keys for each point in time, and one file can hold several"
	if len(keys.list) == 0 {
		return nil, hint.Add(noKeyError{}, next)
	}
	c, err := age.Decrypt(r, keys.list...)
	if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		return nil, hint.Add(ErrWrongKey, next)
	}
	if errors.Is(err, ErrKeyNotCached) {
		return nil, ErrKeyNotCached
	}
	if err != nil {
		return nil, fmt.Errorf("open sealed content: %w", damaged(err))
	}
	return c, nil
}

// damaged wraps a decoder's error in ErrDamaged. If the decoder failed because the underlying
// reader failed, errors.Is still finds the reader's error.
func damaged(err error) error { return fmt.Errorf("%w: %w", ErrDamaged, err) }

func (o *unsealer) Read(b []byte) (int, error) {
	for len(o.tail) <= sha256.Size && o.err == nil {
		held := copy(o.buf, o.tail)
		n, err := o.z.Read(o.buf[held:])
		o.tail, o.err = o.buf[:held+n], err
	}
	if n := min(len(o.tail)-sha256.Size, len(b)); n > 0 {
		copy(b, o.tail[:n])
		o.sum.Write(b[:n])
		o.tail = o.tail[n:]
		return n, nil
	}
	switch {
	case o.err == nil:
		return 0, nil // nothing to return, because the caller's buffer is empty
	case !errors.Is(o.err, io.EOF):
		return 0, fmt.Errorf("read sealed content: %w", damaged(o.err))
	case len(o.tail) != sha256.Size || subtle.ConstantTimeCompare(o.tail, o.sum.Sum(nil)) != 1:
		return 0, fmt.Errorf("read sealed content: its checksum is wrong: %w", ErrDamaged)
	}
	return 0, io.EOF
}

func (o *unsealer) Close() error {
	o.z.Close()
	return nil
}

// sealBytes seals content that fits in memory.
func sealBytes(content []byte, to Recipients) ([]byte, error) {
	return sealLinked(Anchor{}, content, to)
}

func sealLinked(link Anchor, content []byte, to Recipients) ([]byte, error) {
	var out bytes.Buffer
	w, err := seal(&out, to, link)
	if err == nil {
		_, err = w.Write(content)
	}
	if err == nil {
		err = w.Close()
	}
	return out.Bytes(), err
}

// unsealBytes unseals content of at most limit bytes.
func unsealBytes(b []byte, keys Keys, limit int64) ([]byte, error) {
	_, content, err := unsealLinked(b, keys, limit)
	return content, err
}

func unsealLinked(b []byte, keys Keys, limit int64) (Anchor, []byte, error) {
	r, err := unseal(bytes.NewReader(b), keys)
	if err != nil {
		return Anchor{}, nil, err
	}
	defer r.Close() //nolint:errcheck // returns nil
	content, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err == nil && int64(len(content)) > limit {
		err = fmt.Errorf("open sealed content: it has more than %d bytes: %w", limit, ErrDamaged)
	}
	return r.link, content, err
}
