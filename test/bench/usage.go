package main

import (
	"context"
	"runtime"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// usage holds the resources that a system's processes have consumed so far.
type usage struct {
	cpu   [][]time.Duration // by node and process
	total time.Duration
	read  uint64 // bytes read from disk

	at      time.Time
	foreign time.Duration // CPU time of all processes other than the system and its clients
}

func usageOf(pids [][]int) (usage, error) {
	u := usage{cpu: make([][]time.Duration, len(pids))}
	for i, node := range pids {
		for _, pid := range node {
			stat, err := proc.StatOf(pid)
			if err != nil {
				return u, err
			}
			read, err := proc.DiskRead(pid)
			if err != nil {
				return u, err
			}
			u.cpu[i] = append(u.cpu[i], stat.Busy)
			u.total += stat.Busy
			u.read += read
		}
	}
	other, err := othersCPU()
	u.at, u.foreign = time.Now(), other-u.total
	return u, err
}

// othersCPU returns the total CPU time used on the machine, excluding this process and its finished
// children.
func othersCPU() (time.Duration, error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, err
	}
	stat, err := fs.Stat()
	if err != nil {
		return 0, err
	}
	all := time.Duration((stat.CPUTotal.User + stat.CPUTotal.Nice + stat.CPUTotal.System) * float64(time.Second))
	var own syscall.Tms
	_, err = syscall.Times(&own)
	const tick = 10 * time.Millisecond
	return all - time.Duration(own.Utime+own.Stime+own.Cutime+own.Cstime)*tick, err
}

// disturbance returns the percentage of the machine's CPU that unrelated processes used between an
// earlier usage sample and u.
func (u usage) disturbance(earlier usage) float64 {
	return 100 * (u.foreign - earlier.foreign).Seconds() / u.at.Sub(earlier.at).Seconds() / float64(runtime.NumCPU())
}

// settle waits until a system's background work, such as InnoDB purge, has subsided. That work
// would otherwise disturb the measurement of the next system. settle returns the system's resource
// usage at the end of the wait.
func settle(ctx context.Context, pids [][]int) (usage, error) {
	const step, maxSteps = 200 * time.Millisecond, 15
	last, err := usageOf(pids)
	for i := 0; i < maxSteps && err == nil; i++ {
		if err := retry.Sleep(ctx, step); err != nil {
			return last, err
		}
		before := last.total
		if last, err = usageOf(pids); last.total-before <= step/5 {
			break
		}
	}
	return last, err
}

// perTransaction returns two costs per transaction: the CPU time in microseconds, and the bytes
// read. Both cover the period from an earlier usage sample to u.
func (u usage) perTransaction(earlier usage, transactions float64) (cpu [][]float64, read float64) {
	cpu = make([][]float64, len(u.cpu))
	for n, node := range u.cpu {
		for p, busy := range node {
			cpu[n] = append(cpu[n], float64((busy-earlier.cpu[n][p]).Microseconds())/transactions)
		}
	}
	return cpu, float64(u.read-earlier.read) / transactions
}
