package tail

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"testing"
)

// amenderCalls records the calls that an Amender receives.
type amenderCalls []string

func (c *amenderCalls) Reconnected() { *c = append(*c, "reconnected") }

func (c *amenderCalls) Amend(context.Context, []byte, bool) (Amendment, error) {
	*c = append(*c, "amend")
	return Amendment{}, nil
}

func TestAmenderIsNotifiedBeforeTransactionIsResent(t *testing.T) {
	f := newFakeServer()
	f.txn(true, 5000, 5000, 31)
	var calls amenderCalls
	tail := New(&collector{}, nil, Options{Epoch: 1, Node: 1, ChunkSize: 3000, Amender: &calls})
	for _, dump := range [][]byte{f.out[:len(f.out)-100], f.out} {
		err := newStream(t.Context(), tail, nil, bufio.NewReaderSize(bytes.NewReader(dump), tailBuffer)).run()
		if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatal(err)
		}
	}
	if !slices.Equal(calls, amenderCalls{"reconnected", "amend", "reconnected", "amend"}) {
		t.Errorf("calls: %v", calls)
	}
}
