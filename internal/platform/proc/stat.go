package proc

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// Stat holds selected fields of /proc/PID/stat.
type Stat struct {
	Parent   int
	Busy     time.Duration // CPU time used, with a resolution of 10 ms
	Resident int64         // bytes of memory
	Faults   int64         // minor page faults
	Stopped  bool          // by a signal
	exiting  bool
}

// StatOf reads the state of a process.
func StatOf(pid int) (Stat, error) { return readStat(procfs.NewProc(pid)) }

// ThreadStat is like StatOf, for one thread of a process.
func ThreadStat(pid, thread int) (Stat, error) { return readStat(findThread(pid, thread)) }

func findThread(pid, thread int) (procfs.Proc, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return p, err
	}
	return p.Thread(thread)
}

// tick is the unit of CPU time in /proc. Linux uses hundredths of a second, regardless of its timer
// frequency.
const tick = 10 * time.Millisecond

// readStat and readIO take the results of a search for a process or a thread.
func readStat(p procfs.Proc, err error) (Stat, error) {
	var s procfs.ProcStat
	if err == nil {
		s, err = p.Stat()
	}
	if err != nil {
		return Stat{}, fmt.Errorf("read state of process: %w", err)
	}
	const flagExiting = 0x4 // PF_EXITING
	return Stat{
		Parent: s.PPID, Busy: time.Duration(s.UTime+s.STime) * tick, Resident: int64(s.ResidentMemory()),
		Faults: int64(s.MinFlt), Stopped: s.State == "T", exiting: s.Flags&flagExiting != 0,
	}, nil
}

func readIO(p procfs.Proc, err error) (procfs.ProcIO, error) {
	if err != nil {
		return procfs.ProcIO{}, err
	}
	return p.IO()
}

// ThreadStates summarizes the scheduling states of the threads of a process.
type ThreadStates uint8

// The summaries of the states.
const (
	Active    ThreadStates = iota // a thread runs, waits for a CPU or a disk, or is held by a debugger
	Asleep                        // all threads wait for an event, such as a lock, a timer or a packet
	Suspended                     // a signal has stopped the process
)

// StatesOf returns what the threads of a process are doing, or Active if that is unknown.
func StatesOf(pid int) ThreadStates {
	threads, err := procfs.AllThreads(pid)
	if err != nil {
		return Active
	}
	states := Asleep
	for _, thread := range threads {
		switch s, err := thread.Stat(); {
		case err != nil: // the thread has exited
			return Active
		case s.State == "T":
			states = Suspended
		case s.State != "S":
			return Active
		}
	}
	return states
}

// Exiting reports whether a process has begun to exit, or is gone.
func Exiting(pid int) bool {
	stat, err := StatOf(pid)
	if err != nil {
		return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH)
	}
	return stat.exiting
}

// IO returns the bytes that a process has read and written on any kind of file, or zeros if it has
// exited.
func IO(pid int) (read, written uint64) {
	io, _ := readIO(procfs.NewProc(pid))
	return io.RChar, io.WChar
}

// ThreadIO is like IO, for one thread of a process.
func ThreadIO(pid, thread int) (read, written uint64) {
	io, _ := readIO(findThread(pid, thread))
	return io.RChar, io.WChar
}

// DiskRead returns how many bytes a process has read from storage. Reads from the page cache do not
// count.
func DiskRead(pid int) (uint64, error) {
	io, err := readIO(procfs.NewProc(pid))
	if err != nil {
		return 0, fmt.Errorf("read I/O counters of process %d: %w", pid, err)
	}
	return io.ReadBytes, nil
}
