package main

import (
	"context"
	"sync"
)

// lane is a queue of jobs. The lanes run beside each other.
type lane int

const (
	mainLane  lane = iota // as many jobs at a time as their weights allow
	idleLane              // CPU-bound jobs, one at a time, at idle priority
	lightLane             // jobs without a server, one at a time
	laneCount
)

// packageWeight is the share of the main lane's capacity that the tests of a package take.
const packageWeight = 2

// capacity is the total weight of the jobs that run in the main lane at the same time. It allows one more package
// than there are processors, and is divisible by the number of clusters.
func (r *runner) capacity() int {
	capacity := (r.processors + 1) * packageWeight
	return (capacity + r.clusters - 1) / r.clusters * r.clusters
}

// schedule runs the jobs of each lane in their order, and returns when all have ended. It starts no job after the
// context has ended.
func schedule(ctx context.Context, jobs []*job, capacity int, run func(*job)) {
	var running sync.WaitGroup
	for l := range laneCount {
		running.Go(func() {
			used := make(chan struct{}, capacity)
			for _, j := range jobs {
				if j.lane != l {
					continue
				}
				weight := capacity
				if l == mainLane {
					weight = j.weight
				}
				for range weight {
					used <- struct{}{}
				}
				if ctx.Err() != nil {
					return
				}
				running.Go(func() {
					run(j)
					for range weight {
						<-used
					}
				})
			}
		})
	}
	running.Wait()
}
