package table

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// ErrOriginal tells which side of a comparison has failed. An error from Matches wraps ErrOriginal
// if the original table could not be read, but not if the copy could not be read.
var ErrOriginal = errors.New("read the original rows")

// Matches reports whether the selected rows are the same in the original table and in a copy. It
// also returns the number of selected rows in the original. The two sessions must be different
// connections.
//
// Matches first compares checksums that the servers compute. MySQL versions format some
// floating-point numbers differently, so equal rows can have different checksums. If the checksums
// differ and the table has FLOAT, DOUBLE or JSON columns, Matches therefore reads and compares the
// rows.
func (d Definition) Matches(ctx context.Context, original Session, copyName Name, copied Session, f Filter) (same bool, rows int64, err error) {
	var want Sum
	var originalErr error
	var reading sync.WaitGroup
	reading.Go(func() { want, originalErr = d.Sum(ctx, original, LatestChecksum, f) })
	got, err := d.As(copyName).Sum(ctx, copied, LatestChecksum, f)
	reading.Wait()
	if originalErr != nil {
		return false, 0, fmt.Errorf("%w: %w", ErrOriginal, originalErr)
	}
	hasFloats := func(c Column) bool { return c.class() == classFloat || c.class() == classJSON }
	if err != nil || got == want || got.Rows != want.Rows || !slices.ContainsFunc(d.Columns, hasFloats) {
		return got == want, int64(want.Rows), err
	}
	wantDigest, err := d.TotalDigest(ctx, original, f)
	if err != nil {
		return false, 0, fmt.Errorf("%w: %w", ErrOriginal, err)
	}
	gotDigest, err := d.As(copyName).TotalDigest(ctx, copied, f)
	return gotDigest == wantDigest, int64(want.Rows), err
}

// TotalDigest adds the digests of the selected rows, so the result does not depend on their order.
func (d Definition) TotalDigest(ctx context.Context, s Session, f Filter) (total Digest, err error) {
	err = d.Digests(ctx, s, f, func(_ Row, digest Digest) { total += digest })
	return total, err
}
