package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// counters are costs of the proxy's process that depend less on the machine than times do.
type counters struct {
	wakeUps     float64 // voluntary context switches of all threads
	allocations float64 // heap objects; NaN for HAProxy
}

// count calls run, and returns the costs per transaction. It reads the counters while the clients
// are idle. Reading the metrics allocates too, so the cost of one reading is measured and subtracted.
func (l *load) count(ctx context.Context, run func() error) (counters, error) {
	var errs []error
	read := func(value float64, err error) float64 {
		errs = append(errs, err)
		return value
	}
	earlier := read(l.readAllocations(ctx))
	allocations := read(l.readAllocations(ctx))
	overhead := allocations - earlier
	wakeUps := read(readWakeUps(l.proxy))
	before := l.transactions()
	if err := run(); err != nil {
		return counters{}, err
	}
	n := float64(max(1, l.transactions()-before))
	wakeUps = read(readWakeUps(l.proxy)) - wakeUps
	allocations = read(l.readAllocations(ctx)) - allocations - overhead
	return counters{wakeUps: wakeUps / n, allocations: max(0, allocations) / n}, errors.Join(errs...)
}

func (l *load) transactions() (n int) {
	for _, c := range l.clients {
		n += c.transactions
	}
	return n
}

func readWakeUps(pid int) (total float64, err error) {
	threads, err := procfs.AllThreads(pid)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a process that has exited has no threads
		return 0, err
	}
	for _, thread := range threads {
		status, _ := thread.NewStatus() // zero if the thread has ended
		total += float64(status.VoluntaryCtxtSwitches)
	}
	return total, nil
}

// metricsClient reads the metrics of the benchmark's own nodes, which need no authentication.
var metricsClient = http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableCompression: true}}

func (l *load) readAllocations(ctx context.Context) (float64, error) {
	master := l.cluster.master
	if l.proxy != master.PID() {
		return math.NaN(), nil
	}
	text, err := scrape(ctx, master)
	if err != nil {
		return 0, err
	}
	return numberAfter(text, "go_memstats_mallocs_total ")
}

// scrape returns the metrics of a node.
func scrape(ctx context.Context, n *drill.Node) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+n.Admin+"/metrics", http.NoBody)
	if err != nil {
		return "", err
	}
	response, err := metricsClient.Do(request)
	if err != nil {
		return "", fmt.Errorf("request metrics: %w", err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return "", fmt.Errorf("read metrics: %w", err)
	}
	return string(text), nil
}

// numberAfter returns the number in the line that begins with the prefix.
func numberAfter(text, prefix string) (float64, error) {
	for line := range strings.Lines(text) {
		if rest, found := strings.CutPrefix(line, prefix); found {
			return strconv.ParseFloat(strings.TrimSpace(rest), 64)
		}
	}
	return 0, fmt.Errorf("find counter: no line begins with %q", prefix)
}
