package config

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/prometheus/procfs"
)

// tcpListen is the kernel's number for the state of a listening socket.
const tcpListen = 10

// PortHolder names the process that listens on a TCP port, such as "mysqld (pid 42)". It returns ""
// if that cannot be determined, because the process belongs to another user or /proc is missing.
func PortHolder(port string) string {
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return ""
	}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return ""
	}
	v4, _ := proc.NetTCP()  //nolint:staticcheck // slower than netlink, but it only explains an error
	v6, _ := proc.NetTCP6() //nolint:staticcheck // likewise; it fails on a machine without IPv6
	sockets := map[string]bool{}
	for _, s := range slices.Concat(v4, v6) {
		if s.St == tcpListen && s.LocalPort == n {
			sockets[fmt.Sprintf("socket:[%d]", s.Inode)] = true
		}
	}
	if len(sockets) == 0 {
		return ""
	}
	processes, _ := proc.AllProcs()
	for _, p := range processes {
		files, _ := p.FileDescriptorTargets()
		if !slices.ContainsFunc(files, func(file string) bool { return sockets[file] }) {
			continue
		}
		if name, err := p.Comm(); err == nil {
			return fmt.Sprintf("%s (pid %d)", name, p.PID)
		}
	}
	return ""
}
