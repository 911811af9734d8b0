package socket

import (
	"bytes"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
)

// Streams stay complete and in order while their connections move between loops, also during blocked writes.
func TestConnectionsMoveBetweenLoops(t *testing.T) {
	const limit = 4
	g, err := NewLoops(limit)
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	g.stop() // the test sets the number of loops
	var streams sync.WaitGroup
	var used sync.Map
	for seed := range uint8(8) {
		a, b := rawPair(t, "tcp", "127.0.0.1:0")
		a, b = g.Watch(a), g.Watch(b)
		sent := make([]byte, 8<<20)
		_, _ = rand.NewChaCha8([32]byte{seed}).Read(sent)
		streams.Go(func() {
			defer a.Close()
			if _, err := a.Write(sent); err != nil {
				t.Error(err)
			}
			if _, err := io.ReadFull(a, make([]byte, 1)); err != nil {
				t.Error(err)
			}
		})
		streams.Go(func() {
			defer b.Close()
			got := make([]byte, len(sent))
			for at := 0; at < len(got); at += 64 << 10 {
				g.active.Store(1 + rand.Uint32N(limit))
				if _, err := io.ReadFull(b, got[at:at+64<<10]); err != nil {
					t.Error(err)
					return
				}
				used.Store(watched(b).loop.Load(), true)
			}
			if _, err := b.Write([]byte{0}); err != nil || !bytes.Equal(got, sent) {
				t.Errorf("stream %d differs, %v", seed, err)
			}
		})
	}
	streams.Wait()
	loops := 0
	for range used.Range {
		loops++
	}
	if loops < 2 {
		t.Errorf("%d loops were used", loops)
	}
}

func TestDemandRisesAtOnceAndFallsLate(t *testing.T) {
	d := demand{loops: 1}
	d.observe(5)
	for i := range surplusSamples {
		if d.loops != 5 {
			t.Fatalf("%d loops after %d samples", d.loops, i)
		}
		d.observe(1 + i%2)
	}
	if d.loops != 2 {
		t.Errorf("%d loops, want 2", d.loops)
	}
}
