package main

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// Each job runs once, no lane exceeds its capacity, and a job starts at the first moment at which it is next and fits.
func TestScheduleMatchesModel(t *testing.T) {
	const capacity = 6
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	for range 200 {
		var jobs []*job
		duration := map[*job]int{}
		for range random.IntN(20) {
			j := &job{lane: lane(random.IntN(int(laneCount))), weight: []int{2, 3, capacity}[random.IntN(3)]}
			jobs = append(jobs, j)
			duration[j] = 1 + random.IntN(9)
		}
		want := map[*job]int{}
		var next [laneCount]int
		used := map[[2]int]int{} // by lane and second
		for _, j := range jobs {
			weight := capacity
			if j.lane == mainLane {
				weight = j.weight
			}
			for used[[2]int{int(j.lane), next[j.lane]}]+weight > capacity {
				next[j.lane]++
			}
			want[j] = next[j.lane]
			for second := range duration[j] {
				used[[2]int{int(j.lane), want[j] + second}] += weight
			}
		}
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			began := time.Now()
			schedule(t.Context(), jobs, capacity, func(j *job) {
				mu.Lock()
				second, expected := want[j]
				delete(want, j)
				mu.Unlock()
				if at := time.Since(began); !expected || at != time.Duration(second)*time.Second {
					t.Errorf("a job of lane %d has started after %v, want %d s (expected: %v)", j.lane, at, second, expected)
				}
				<-time.After(time.Duration(duration[j]) * time.Second)
			})
		})
		if len(want) > 0 {
			t.Fatalf("%d jobs have not run", len(want))
		}
	}
}

func TestNoJobStartsAfterInterruption(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	started := 0
	schedule(ctx, []*job{{weight: 2}, {weight: 2}}, 2, func(*job) {
		started++
		interrupt()
	})
	if started != 1 {
		t.Errorf("%d jobs have started", started)
	}
}
