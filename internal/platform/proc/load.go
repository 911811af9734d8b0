package proc

import (
	"fmt"

	"github.com/prometheus/procfs"
)

// Load is the demand for the machine's CPUs by all programs.
type Load struct {
	// Average is the load average of the last minute. It includes threads that wait for a disk.
	Average float64
	// CPUs is the number of the machine's CPUs regardless of cgroups, or 0 if the load is unknown.
	CPUs int
	// Pressure is the fraction of the last ten seconds in which a thread waited for a CPU. It is
	// valid only if HasPressure is set, which requires a kernel with pressure stall information.
	Pressure    float64
	HasPressure bool
}

// MachineLoad returns the current load. It does not access any disk.
func MachineLoad() Load {
	_, cpus := machine()
	return readLoad(procfs.DefaultMountPoint, cpus)
}

func readLoad(procDir string, cpus int) Load {
	proc, err := procfs.NewFS(procDir)
	if err != nil {
		return Load{}
	}
	average, err := proc.LoadAvg()
	if err != nil {
		return Load{}
	}
	l := Load{Average: average.Load1, CPUs: cpus}
	if pressure, err := proc.PSIStatsForResource("cpu"); err == nil && pressure.Some != nil {
		l.Pressure, l.HasPressure = pressure.Some.Avg10/100, true
	}
	return l
}

// Overloaded reports whether at least four threads compete for each CPU. Low pressure overrules the
// load average: the threads then wait for a disk, or the overload has ended.
func (l Load) Overloaded() bool {
	return l.CPUs > 0 && l.Average >= 4*float64(l.CPUs) && (!l.HasPressure || l.Pressure >= 0.5)
}

// String returns a text such as "load average 61.2 on 2 CPUs, CPU pressure 98%".
func (l Load) String() string {
	text := fmt.Sprintf("load average %.1f on %d CPUs", l.Average, l.CPUs)
	if l.HasPressure {
		text += fmt.Sprintf(", CPU pressure %.0f%%", 100*l.Pressure)
	}
	return text
}
