package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/quantile"
)

// report prints the throughput and the cost per transaction for each workload.
func (b *bench) report(w io.Writer) {
	first := b.systems[0]
	for _, test := range b.tests {
		b.table(w, test+", transactions/s (drained)", func(sys system, threads int) string {
			own := b.samples[cell{test, threads, sys.name()}]
			text := fmt.Sprintf("%.0f (%.0f)", quantile.MedianBy(own, func(s sample) float64 { return s.tps }),
				quantile.MedianBy(own, func(s sample) float64 { return s.drained }))
			if sys == first {
				return text
			}
			var client, drained []float64
			for round, s := range b.samples[cell{test, threads, first.name()}] {
				client, drained = append(client, s.tps/own[round].tps), append(drained, s.drained/own[round].drained)
			}
			return text + fmt.Sprintf(" x%.2f (x%.2f [%.2f-%.2f])", quantile.Median(client), quantile.Median(drained), slices.Min(drained), slices.Max(drained))
		})
		b.table(w, test+", mean latency in ms", func(sys system, threads int) string {
			return b.latencyText(cell{test, threads, sys.name()})
		})
		b.table(w, test+", p95 in ms; CPU us per transaction on all nodes, and the busiest; KiB read from disk", func(sys system, threads int) string {
			own := b.samples[cell{test, threads, sys.name()}]
			return fmt.Sprintf("%.1f; %.0f, %.0f; %.0f", quantile.MedianBy(own, func(s sample) float64 { return s.p95 }),
				quantile.MedianBy(own, sample.totalCPU),
				quantile.MedianBy(own, sample.busiestCPU), quantile.MedianBy(own, func(s sample) float64 { return s.read / 1024 }))
		})
		b.table(w, test+", CPU us per transaction by node and process, master and agent first", func(sys system, threads int) string {
			own := b.samples[cell{test, threads, sys.name()}]
			var nodes []string
			for n, node := range own[0].cpu {
				var processes []string
				for p := range node {
					processes = append(processes, fmt.Sprintf("%.0f", quantile.MedianBy(own, func(s sample) float64 { return s.cpu[n][p] })))
				}
				nodes = append(nodes, strings.Join(processes, "+"))
			}
			return strings.Join(nodes, ", ")
		})
	}
	if len(b.systems) > 1 {
		fmt.Fprintf(w, "\nx: the rate or latency of %s divided by that of the row in the same round; median [range]\n", first.name())
	}
}

// latencyText returns the mean latency in a cell, and the ratio of the first system's latency to it.
func (b *bench) latencyText(c cell) string {
	own := b.samples[c]
	text := fmt.Sprintf("%.1f", quantile.MedianBy(own, func(s sample) float64 { return s.mean }))
	first := b.systems[0].name()
	if c.system == first {
		return text
	}
	var ratios []float64
	for round, s := range b.samples[cell{c.test, c.threads, first}] {
		ratios = append(ratios, s.mean/own[round].mean)
	}
	slices.Sort(ratios)
	return text + fmt.Sprintf(" x%.2f [%.2f-%.2f]", quantile.Median(ratios), slices.Min(ratios), slices.Max(ratios))
}

// table prints a line for each system and a column for each number of threads.
func (b *bench) table(w io.Writer, title string, text func(s system, threads int) string) {
	fmt.Fprintf(w, "\n### %s, medians of %d\n\n| threads |", title, b.rounds)
	for _, threads := range b.threads {
		fmt.Fprintf(w, " %d |", threads)
	}
	fmt.Fprintf(w, "\n|%s\n", strings.Repeat(" --- |", 1+len(b.threads)))
	for _, s := range b.systems {
		fmt.Fprintf(w, "| %s |", s.name())
		for _, threads := range b.threads {
			fmt.Fprintf(w, " %s |", text(s, threads))
		}
		fmt.Fprintln(w)
	}
}
