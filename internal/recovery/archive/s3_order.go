package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// errUnordered ends a listing that turns out to be unordered after it has yielded objects. It cannot be
// resumed, but a new listing of the same store succeeds.
var errUnordered = errors.New("the object store does not list objects in the order of their names")

// listInOrder keeps the contract of Store.List with servers that use another order, as rclone does. It
// holds back the first page, so that it can usually still change to listSorted.
func (b *bucket) listInOrder(ctx context.Context, folder, after string, yield func(Object) bool) error {
	if b.unordered.Load() {
		return b.listSorted(ctx, folder, after, yield)
	}
	var held []Object
	var yielded, disorder bool
	flush := func() bool {
		page := held
		held, yielded = nil, true
		return yieldAll(page, yield)
	}
	last := after
	err := b.list(ctx, folder, after, func(o Object) bool {
		if disorder = o.Name <= last; disorder {
			return false
		}
		last = o.Name
		held = append(held, o)
		return (!yielded && len(held) < s3Page) || flush()
	})
	if !disorder {
		if !flush() {
			return nil
		}
		return err
	}
	b.unordered.Store(true)
	if yielded {
		return fmt.Errorf("list %s: %w", folder, errUnordered)
	}
	return b.listSorted(ctx, folder, after, yield)
}

// listSorted reads the whole folder into memory.
func (b *bucket) listSorted(ctx context.Context, folder, after string, yield func(Object) bool) error {
	var all []Object
	err := b.list(ctx, folder, "", func(o Object) bool {
		if o.Name > after {
			all = append(all, o)
		}
		return true
	})
	if err != nil {
		return err
	}
	slices.SortFunc(all, func(x, y Object) int { return strings.Compare(x.Name, y.Name) })
	yieldAll(slices.CompactFunc(all, func(x, y Object) bool { return x.Name == y.Name }), yield)
	return nil
}

// yieldAll reports whether the consumer wants more objects.
func yieldAll(objects []Object, yield func(Object) bool) bool {
	for _, o := range objects {
		if !yield(o) {
			return false
		}
	}
	return true
}
