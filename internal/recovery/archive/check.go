package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Check reads everything that an archive has, and returns what of it cannot be used. Tell is called
// with how much was read, of how much. An error says that the check did not come to its end.
func (a *Archive) Check(ctx context.Context, keys Keys, tell func(done, total int64)) (damages []error, err error) {
	copies, err := a.Copies(ctx)
	if err != nil {
		return nil, err
	}
	spans, err := a.Spans(ctx, 1)
	if err != nil {
		return nil, err
	}
	done, total := int64(0), int64(0)
	for _, c := range copies {
		total += c.Bytes
	}
	for _, s := range spans {
		total += s.Size
	}
	note := func(err error, gone func() (bool, error)) error {
		switch {
		case err == nil:
			return nil
		case errors.Is(err, ErrNotFound): // an old one may have been deleted meanwhile
			if g, err := gone(); err != nil || g {
				return err
			}
		case !errors.Is(err, ErrDamaged):
			return err // the store, or the key
		}
		damages = append(damages, err)
		return nil
	}
	for _, c := range copies {
		err := note(a.checkCopy(ctx, c, keys), func() (bool, error) {
			now, err := a.Copies(ctx)
			return !slices.Contains(now, c), err
		})
		if err != nil {
			return damages, err
		}
		done += c.Bytes
		tell(done, total)
	}
	for _, s := range spans {
		_, err := a.ReadLog(ctx, s, keys)
		err = note(err, func() (bool, error) {
			now, err := a.Spans(ctx, s.Last)
			return !slices.Contains(now, s), err
		})
		if err != nil {
			return damages, err
		}
		done += s.Size
		tell(done, total)
	}
	return damages, nil
}

func (a *Archive) checkCopy(ctx context.Context, c Copy, keys Keys) error {
	m, err := a.Manifest(ctx, c, keys)
	if err != nil {
		return err
	}
	r, err := a.Data(ctx, c, m, keys)
	if err == nil {
		_, err = io.Copy(io.Discard, r)
		err = errors.Join(err, r.Close())
	}
	if err != nil {
		return fmt.Errorf("read the data of the copy of %s: %w", c.Made.UTC().Format("2006-01-02 15:04:05 UTC"), err)
	}
	return nil
}
