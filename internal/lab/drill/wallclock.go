package drill

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"
)

// epochSeconds is the number of seconds from 1885 to 1970. Go's time.Now adds this constant to the
// kernel's wall clock.
const epochSeconds = 2682288000

// loadEpoch returns the x86-64 instruction with which time.Now loads the constant: MOV ESI, imm32.
func loadEpoch(seconds int64) []byte {
	return binary.LittleEndian.AppendUint32([]byte{0xbe}, uint32(seconds))
}

// ShiftWallClock sets the difference between the agent's wall clock and the machine's, until the
// agent exits. Linux has no namespace for the wall clock, and a Go program ignores libfaketime, so
// this function changes a constant in the agent's memory. Monotonic clocks and mysqld are not
// affected, and the program needs no support for it.
func (n *Node) ShiftWallClock(by time.Duration) error {
	if !n.Running() {
		return nil
	}
	if err := shiftWallClock(n.PID(), by); err != nil {
		return fmt.Errorf("shift clock of node %d: %w", n.ID, err)
	}
	return nil
}

func shiftWallClock(pid int, by time.Duration) error {
	dir := fmt.Sprint("/proc/", pid)
	program, err := os.ReadFile(dir + "/exe")
	if err != nil {
		return err
	}
	original := loadEpoch(epochSeconds)
	if runtime.GOARCH != "amd64" || bytes.Count(program, original) != 1 {
		return errors.New("the code of time.Now was not found; this fault needs x86-64, so leave it out of --faults-of")
	}
	base, err := loadAddress(dir)
	if err != nil {
		return err
	}
	memory, err := os.OpenFile(dir+"/mem", os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = memory.WriteAt(loadEpoch(epochSeconds+int64(by/time.Second)), base+int64(bytes.Index(program, original)))
	return errors.Join(err, memory.Close())
}

// loadAddress returns the address of a process's first mapping, which is the start of its program.
func loadAddress(procDir string) (address int64, err error) {
	maps, err := os.ReadFile(procDir + "/maps")
	if err == nil {
		_, err = fmt.Sscanf(string(maps), "%x-", &address)
	}
	return address, err
}
