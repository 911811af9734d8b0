package api

// Resources is a member's resource usage during the last few seconds. CPU, memory and disk I/O
// cover the agent and its mysqld together. Unknown values are nil.
type Resources struct {
	// CPUs is the CPU time used per second. CPULimit is the number of CPUs that the member can use:
	// those of the machine, or the limit of its cgroup if that is lower.
	CPUs     *float64 `json:"cpus,omitempty"`
	CPULimit *float64 `json:"cpu_limit,omitempty"`
	// Memory is the resident memory. MemoryLimit is the memory of the machine, or the limit of the
	// member's cgroup if that is lower.
	Memory      *float64 `json:"memory_bytes,omitempty"`
	MemoryLimit *float64 `json:"memory_limit_bytes,omitempty"`
	// DiskRead and DiskWritten do not count reads from the page cache, or files on tmpfs.
	DiskRead    *float64 `json:"disk_read_bytes_per_second,omitempty"`
	DiskWritten *float64 `json:"disk_written_bytes_per_second,omitempty"`
	// BufferPoolUsed is the part of the InnoDB buffer pool that is not free.
	BufferPoolUsed *float64 `json:"buffer_pool_used_bytes,omitempty"`
	BufferPoolSize *float64 `json:"buffer_pool_bytes,omitempty"`
	// BufferPoolMisses is the rate of page requests that had to wait for a read from a file.
	BufferPoolMisses *float64 `json:"buffer_pool_misses_per_second,omitempty"`
	// MachineLoad is the load average of the whole machine, which has MachineCPUs. CPUPressure is the fraction
	// of the time in which a thread of any program waited for a CPU.
	MachineLoad *float64 `json:"machine_load,omitempty"`
	MachineCPUs *float64 `json:"machine_cpus,omitempty"`
	CPUPressure *float64 `json:"cpu_pressure,omitempty"`
}
