package paxos

import (
	"math"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// kind is the type of an operation.
type kind int

const (
	get kind = iota
	put
	cas
)

// op is a client's request for one operation on one key. Every value is written only once, so that
// a read identifies the write that it saw.
type op struct {
	kind  kind
	key   string
	value string // the value that a put or a compare-and-set writes
	old   string // the value that a compare-and-set expects
}

// response is the result that the client received.
type response struct {
	value   string // the result of get; "" if the key does not exist
	done    bool   // the compare-and-set has succeeded
	unknown bool   // the operation may or may not have taken effect
}

// history records the start time, end time and result of each operation.
type history struct {
	begun time.Time

	mu      sync.Mutex
	ops     []porcupine.Operation
	unknown int
	acked   int64 // the start time of the latest acknowledged write
}

func (h *history) now() int64 { return int64(time.Since(h.begun)) }

// add records a client's operation, given its start time. An operation with an unknown outcome may
// take effect at any later time, or never. It is therefore recorded as ending after all other
// operations, under a client ID of its own.
func (h *history) add(client int, call int64, o op, a response) {
	h.mu.Lock()
	defer h.mu.Unlock()
	end := h.now()
	switch {
	case a.unknown:
		end = math.MaxInt64
		h.unknown++
		client = 1000 + len(h.ops)
	case o.kind == put, o.kind == cas && a.done:
		h.acked = max(h.acked, call)
	}
	h.ops = append(h.ops, porcupine.Operation{ClientId: client, Input: o, Call: call, Output: a, Return: end})
}

// ackedSince reports whether any write that started at or after the given time was acknowledged.
func (h *history) ackedSince(since int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.acked >= since
}

// model is the specification for the linearizability checker: a map of registers that support
// compare-and-set.
var model = porcupine.Model{
	Partition: func(all []porcupine.Operation) [][]porcupine.Operation {
		keys := map[string]int{}
		var parts [][]porcupine.Operation
		for _, o := range all {
			k, ok := keys[o.Input.(op).key]
			if !ok {
				k = len(parts)
				keys[o.Input.(op).key], parts = k, append(parts, nil)
			}
			parts[k] = append(parts[k], o)
		}
		return parts
	},
	Init: func() any { return "" },
	Step: func(state, input, output any) (bool, any) {
		o, a := input.(op), output.(response)
		switch o.kind {
		case get:
			return a.value == state.(string), state
		case put:
			return true, o.value
		}
		holds := o.old == state.(string)
		if !a.unknown && a.done != holds {
			return false, state
		}
		if holds {
			return true, o.value
		}
		return true, state
	},
	DescribeOperation: func(input, output any) string {
		o, a := input.(op), output.(response)
		tail := ""
		switch {
		case a.unknown:
			tail = " ?"
		case o.kind == cas && !a.done:
			tail = " refused"
		}
		switch o.kind {
		case get:
			return o.key + " is " + a.value
		case put:
			return o.key + " := " + o.value + tail
		}
		return o.key + ": " + o.old + " -> " + o.value + tail
	},
}
