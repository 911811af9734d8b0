package config

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// PortHolder names the process that listens on a TCP port, such as "mysqld (pid 42)". It returns ""
// if that cannot be determined, because the process belongs to another user or /proc is missing.
func PortHolder(port string) string {
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return ""
	}
	inodes := map[string]bool{}
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		data, err := os.ReadFile(table)
		if err != nil {
			continue
		}
		listeningInodes(data, uint16(n), inodes)
	}
	if len(inodes) == 0 {
		return ""
	}
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, link := range links {
		to, err := os.Readlink(link)
		if err != nil || !inodes[to] {
			continue
		}
		proc := filepath.Dir(filepath.Dir(link))
		name, err := os.ReadFile(filepath.Join(proc, "comm"))
		if err != nil {
			continue
		}
		return fmt.Sprintf("%s (pid %s)", bytes.TrimSpace(name), filepath.Base(proc))
	}
	return ""
}

// listeningInodes searches the contents of /proc/net/tcp or /proc/net/tcp6 for the sockets that
// listen on the given port. It adds each one to the set into as "socket:[INODE]", which is how the
// links in /proc/PID/fd name a socket. The file's columns are: number, local address, remote
// address, state (0A is LISTEN), queues, timer, retransmits, user, timeout, inode.
func listeningInodes(table []byte, port uint16, into map[string]bool) {
	suffix := fmt.Sprintf(":%04X", port)
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) > 9 && f[3] == "0A" && strings.HasSuffix(f[1], suffix) {
			into["socket:["+f[9]+"]"] = true
		}
	}
}
