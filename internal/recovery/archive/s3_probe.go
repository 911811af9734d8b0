package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
)

// errImmutable means that a bucket does not allow an object to be replaced.
var errImmutable = errors.New("the bucket does not allow overwriting objects")

// checkOverwrite returns errImmutable if the store is a bucket that rejects or ignores a second
// write of an object. It probes with an object of the given name, so concurrent callers must use
// different names. For a directory, it always returns nil.
func checkOverwrite(ctx context.Context, store Store, name string) error {
	b, ok := store.(*bucket)
	if !ok {
		return nil
	}
	name = probesFolder + "/" + name
	// Continue even if this first write is rejected. The test object may still exist from an
	// earlier call that could not delete it. In that case, the bucket may have rejected the write
	// because it is an overwrite.
	writeErr := b.Put(ctx, name, []byte("first"))
	if b.transient(writeErr) {
		return writeErr
	}
	if _, err := b.Get(ctx, name); err != nil {
		return cmp.Or(writeErr, err)
	}
	defer func() { _ = b.Delete(ctx, name) }() // ignore the error: if the bucket forbids deletion, that is reported later, when old backups expire
	second := rand.Text()
	if err := b.Put(ctx, name, []byte(second)); b.transient(err) {
		return err
	} else if err != nil {
		return fmt.Errorf("%w: %w", errImmutable, err)
	}
	stored, err := b.Get(ctx, name)
	if err == nil && string(stored) != second {
		return errImmutable
	}
	return err
}
