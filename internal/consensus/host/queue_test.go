package host

import (
	"testing"

	"github.com/phxsql/phxsql/paxos"
	"pgregory.net/rapid"
)

// TestProposalQueueBehavesLikePlainSlice compares the queue with a plain slice.
func TestProposalQueueBehavesLikePlainSlice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q proposals
		var want []int // data lengths, which identify the proposals
		next := 1
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			for range rapid.IntRange(0, 20).Draw(t, "put") {
				q.put(proposal{data: make([]byte, next)})
				want, next = append(want, next), next+1
			}
			count, limit := rapid.IntRange(0, 30).Draw(t, "count"), rapid.IntRange(1, 5000).Draw(t, "limit")
			batch, more := q.take(nil, count, limit)
			bytes := 0
			for i, p := range batch {
				if len(p.data) != want[i] || bytes >= limit {
					t.Fatalf("took %d bytes after %d, want %d", len(p.data), bytes, want[i])
				}
				bytes += len(p.data)
			}
			if more != (len(batch) < len(want)) || (len(batch) < min(count, len(want)) && bytes < limit) {
				t.Fatalf("took %d of %d, %d bytes, limits %d and %d, more: %v", len(batch), len(want), bytes, count, limit, more)
			}
			back := rapid.IntRange(0, len(batch)).Draw(t, "back")
			q.putBack(batch[back:])
			want = want[back:]
			sum := int64(0)
			for _, n := range want {
				sum += int64(n) + proposalOverhead
			}
			if q.bytes != sum {
				t.Fatalf("%d bytes are queued, want %d", q.bytes, sum)
			}
		}
		if got := q.drain(); len(got) != len(want) || q.bytes != 0 {
			t.Fatalf("%d left, want %d", len(got), len(want))
		}
	})
}

// TestInboxDoesNotRetainMessages checks that the inbox's reused slices hold no references to
// processed messages, whether the messages were taken at once or in several parts. It also checks
// that the memory allocated for a burst is released.
func TestInboxDoesNotRetainMessages(t *testing.T) {
	for _, count := range []int{10, maxSpare + 1} {
		var in inbox
		data := make([]byte, maxTurnBytes/3)
		for range count {
			in.next.msgs = append(in.next.msgs, paxos.Message{Kind: paxos.MsgAccept, Entries: []paxos.Entry{{Data: data}}})
		}
		got := 0
		for len(in.next.msgs) > 0 {
			input, _ := in.take()
			got += len(input.msgs)
			in.reuse(input.msgs)
			for _, kept := range [][]paxos.Message{in.next.msgs[len(in.next.msgs):cap(in.next.msgs)], in.spare[:cap(in.spare)]} {
				for i := range kept {
					if kept[i].Entries != nil {
						t.Fatalf("of %d messages, %d taken, some are kept", count, got)
					}
				}
			}
		}
		in.take()
		if c := max(cap(in.next.msgs), cap(in.spare)); got != count || c > maxSpare {
			t.Errorf("took %d of %d messages, retained capacity %d", got, count, c)
		}
	}
}
