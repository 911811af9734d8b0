package activity

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// resourcesValidFor is how long a measurement stays valid. After that, the resource usage is
	// reported as unknown.
	resourcesValidFor = 3 * sampleEvery
	// limitsEvery is the interval at which the CPU and memory limits are read again. The limits can
	// change, because a container can be resized while it runs.
	limitsEvery = 30 * time.Second
)

// ResourceMeter measures this member's api.Resources. It has its own goroutine, so a mysqld that
// hangs delays nothing else.
type ResourceMeter struct {
	server *diagnostics.Queries
	pid    func() int
	latest atomic.Pointer[measurement]

	last     resourceSample
	limits   proc.Limits
	limitsAt time.Time
}

type measurement struct {
	at time.Time
	*api.Resources
}

// resourceSample holds cumulative counters, which are comparable only within one run of mysqld.
type resourceSample struct {
	at      time.Time
	pid     int
	usage   proc.Usage
	machine proc.Load
	pool    *sqladmin.BufferPoolUsage // nil if mysqld did not respond
}

// NewResourceMeter returns a meter for a server. The function pid returns the server's process ID,
// or 0 if the server is not running.
func NewResourceMeter(server *diagnostics.Queries, pid func() int) *ResourceMeter {
	return &ResourceMeter{server: server, pid: pid}
}

// Run measures until ctx ends.
func (m *ResourceMeter) Run(ctx context.Context) {
	for range retry.Every(ctx, sampleEvery) {
		m.measure(ctx)
	}
}

// AddTo returns a copy of the given load, with the latest resource measurement added. The load may
// be nil. AddTo does not block, and may be called concurrently.
func (m *ResourceMeter) AddTo(load *api.Load) *api.Load {
	latest := m.latest.Load()
	if load == nil || latest == nil || time.Since(latest.at) > resourcesValidFor {
		return load
	}
	with := *load
	with.Resources = latest.Resources
	return &with
}

func (m *ResourceMeter) measure(ctx context.Context) {
	now, before := m.sample(ctx), m.last
	m.last = now
	if now.pid == 0 {
		m.latest.Store(nil)
		return
	}
	if now.at.Sub(m.limitsAt) >= limitsEvery {
		m.limits, m.limitsAt = proc.CurrentLimits(), now.at
	}
	m.latest.Store(&measurement{now.at, resourcesBetween(before, now, m.limits)})
}

// sample reads the current resource counters. It returns the zero value if mysqld is not running.
func (m *ResourceMeter) sample(ctx context.Context) resourceSample {
	s := resourceSample{at: time.Now(), pid: m.pid(), machine: proc.MachineLoad()}
	if s.pid == 0 {
		return resourceSample{}
	}
	var err error
	if s.usage, err = proc.UsageWith(s.pid); err != nil {
		return resourceSample{}
	}
	ctx, cancel := context.WithTimeout(ctx, sampleEvery*3/4)
	defer cancel()
	if pool, err := m.server.BufferPoolUsage(ctx); err == nil {
		s.pool = &pool
	}
	return s
}

func resourcesBetween(before, now resourceSample, limits proc.Limits) *api.Resources {
	r := &api.Resources{CPULimit: &limits.CPUs, Memory: new(float64(now.usage.Resident))}
	if limits.Memory > 0 {
		r.MemoryLimit = new(float64(limits.Memory))
	}
	if now.machine.CPUs > 0 {
		r.MachineLoad, r.MachineCPUs = new(now.machine.Average), new(float64(now.machine.CPUs))
	}
	if now.machine.HasPressure {
		r.CPUPressure = new(thousandths(now.machine.Pressure))
	}
	if now.pool != nil {
		r.BufferPoolUsed, r.BufferPoolSize = new(float64(now.pool.Used)), new(float64(now.pool.Size))
	}
	rate := func(from, to float64) *float64 {
		if before.pid != now.pid || to < from || !now.at.After(before.at) {
			return nil
		}
		return new(thousandths((to - from) / now.at.Sub(before.at).Seconds()))
	}
	r.CPUs = rate(before.usage.Busy.Seconds(), now.usage.Busy.Seconds())
	if before.usage.HasIO && now.usage.HasIO {
		r.DiskRead = rate(float64(before.usage.Read), float64(now.usage.Read))
		r.DiskWritten = rate(float64(before.usage.Written), float64(now.usage.Written))
	}
	if before.pool != nil && now.pool != nil {
		r.BufferPoolMisses = rate(float64(before.pool.Misses), float64(now.pool.Misses))
	}
	return r
}

func thousandths(x float64) float64 { return math.Round(x*1000) / 1000 }

const resourceMetrics = 12

// metrics returns pointers to the fields of r. Members exchange their load history with the metrics
// in this order, so add new metrics at the end.
func metrics(r *api.Resources) [resourceMetrics]**float64 {
	return [...]**float64{
		&r.CPUs, &r.CPULimit, &r.Memory, &r.MemoryLimit, &r.DiskRead, &r.DiskWritten, &r.BufferPoolUsed, &r.BufferPoolSize, &r.BufferPoolMisses,
		&r.MachineLoad, &r.MachineCPUs, &r.CPUPressure,
	}
}

// meanResources holds the mean of each metric over the samples in which that metric was known. It
// uses small types, because the load history of all members must fit into one RPC response.
type meanResources struct {
	Means   [resourceMetrics]float32 `json:"mean"`
	Samples [resourceMetrics]uint8   `json:"n"`
}

func (m *meanResources) add(r *api.Resources) {
	if r == nil {
		return
	}
	for i, metric := range metrics(r) {
		if *metric != nil && m.Samples[i] < math.MaxUint8 {
			m.Samples[i]++
			m.Means[i] += (float32(**metric) - m.Means[i]) / float32(m.Samples[i])
		}
	}
}

// get returns the mean values, or nil if no metric is known.
func (m *meanResources) get() *api.Resources {
	if *m == (meanResources{}) {
		return nil
	}
	r := new(api.Resources)
	for i, metric := range metrics(r) {
		if m.Samples[i] > 0 {
			*metric = new(thousandths(float64(m.Means[i])))
		}
	}
	return r
}
