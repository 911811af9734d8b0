package datadir

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestHangingOperationBlocksNoCallerAndIsNotOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, repaired := NewBounded(), make(chan struct{})
		var order []string
		for _, name := range []string{"first", "second"} {
			err := b.Run(t.Context(), time.Second, func() error {
				<-repaired
				order = append(order, name)
				return nil
			})
			if !errors.Is(err, ErrSlow) {
				t.Errorf("%s: %v", name, err)
			}
		}
		b.Finally(func() { order = append(order, "last") })
		close(repaired)
		synctest.Wait()
		if !slices.Equal(order, []string{"first", "last"}) {
			t.Errorf("the operations %q have run", order)
		}
	})
}
