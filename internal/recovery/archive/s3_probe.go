package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// ErrImmutable means that a bucket does not allow an object to be replaced.
var ErrImmutable = hint.Add(errors.New("the bucket does not allow overwriting objects"),
	"allow overwriting; to protect backups against changes, enable versioning for the bucket")

// CheckOverwrite returns ErrImmutable for a bucket that rejects or ignores a second write of an
// object. Concurrent callers must use different names. Directories always pass.
func CheckOverwrite(ctx context.Context, store Store, name string) error {
	b, ok := store.(*bucket)
	if !ok {
		return nil
	}
	name = "probes/" + name
	// Keep the error for later: the first write can fail if the object of an earlier probe could
	// not be deleted.
	writeErr := b.Put(ctx, name, []byte("first"))
	if b.transient(writeErr) {
		return writeErr
	}
	if _, err := b.Get(ctx, name); err != nil {
		return cmp.Or(writeErr, err)
	}
	defer func() { _ = b.Delete(ctx, name) }() // if the bucket forbids deletion, the expiry of old backups reports that later
	if err := b.Put(ctx, name, []byte("second")); b.transient(err) {
		return err
	} else if err != nil {
		return fmt.Errorf("%w: %w", ErrImmutable, err)
	}
	stored, err := b.Get(ctx, name)
	if err == nil && string(stored) != "second" {
		return ErrImmutable
	}
	return err
}
