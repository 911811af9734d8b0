package activity

import (
	"encoding/binary"
	"math"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
)

// histogram is a compact, immutable diagnostics.Latency. It lists the buckets that are not empty:
//
//	| bucket (1 byte) | count (uvarint) | ...
type histogram []byte

// pack converts l to a histogram. It returns nil if l is nil or empty.
func pack(l *diagnostics.Latency) histogram {
	if l == nil {
		return nil
	}
	var b []byte
	for bucket, n := range l {
		if n > 0 {
			b = binary.AppendUvarint(append(b, byte(bucket)), n)
		}
	}
	return append(histogram(nil), b...) // drop the spare capacity
}

// unpack converts h to a diagnostics.Latency. It stops at the first malformed entry.
func (h histogram) unpack() (l diagnostics.Latency) {
	for len(h) > 0 && int(h[0]) < len(l) {
		n, size := binary.Uvarint(h[1:])
		if size <= 0 {
			break
		}
		l[h[0]], h = n, h[1+size:]
	}
	return l
}

func (h histogram) plus(other histogram) histogram {
	if len(other) == 0 {
		return h
	}
	if len(h) == 0 {
		return other
	}
	l := h.unpack()
	for i, n := range other.unpack() {
		l[i] += n
	}
	return pack(&l)
}

// minus returns the growth since an earlier reading, or nil if the counts were reset meanwhile.
func (h histogram) minus(earlier histogram) histogram {
	l := h.unpack()
	for i, n := range earlier.unpack() {
		if n > l[i] {
			return nil
		}
		l[i] -= n
	}
	return pack(&l)
}

// percentiles returns the latency percentiles, or nil if the histogram is empty.
func (h histogram) percentiles() *api.Percentiles {
	l, total := h.unpack(), uint64(0)
	for _, n := range l {
		total += n
	}
	if total == 0 {
		return nil
	}
	bound := func(percent float64) float64 {
		rank, bucket := uint64(math.Ceil(float64(total)*percent/100)), 0
		for ; bucket < len(l)-1 && l[bucket] < rank; bucket++ {
			rank -= l[bucket]
		}
		return diagnostics.LatencyBound(bucket)
	}
	return &api.Percentiles{Executions: total, P50: bound(50), P95: bound(95), P99: bound(99), Max: bound(100)}
}
