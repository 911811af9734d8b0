package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/quantile"
)

// column is a figure of the paired benchmark.
type column struct {
	title string
	of    func(sliceSample) float64
}

func columnsOf(r row) []column {
	columns := []column{
		{"transactions/s", func(s sliceSample) float64 { return s.rate }},
		{"median latency, us", func(s sliceSample) float64 { return quantile.Median(s.latencies) }},
		{"CPU us per statement: agent or HAProxy", func(s sliceSample) float64 { return s.proxyCPU }},
		{"master's mysqld", func(s sliceSample) float64 { return s.serverCPU }},
		{"other nodes", func(s sliceSample) float64 { return s.followersCPU }},
		{"wake-ups per transaction: agent or HAProxy", func(s sliceSample) float64 { return s.wakeUps }},
		{"allocations per transaction: agent", func(s sliceSample) float64 { return s.allocations }},
	}
	if r.reconnects {
		columns = append(columns,
			column{"bystander's median latency, us", func(s sliceSample) float64 { return quantile.Median(s.bystander) }},
			column{"its p99", func(s sliceSample) float64 { return quantile.Of(s.bystander, 0.99) }})
	}
	return columns
}

// report prints the table of one row.
func (p *paired) report(w io.Writer, r row, targets []target, samples [][]sliceSample) {
	columns := columnsOf(r)
	fmt.Fprintf(w, "\n### %s, %d threads, medians of %d slices of %v; x: median [quartiles] of the ratios within a round\n\n| target |",
		r.name, r.threads, p.rounds, p.slice)
	for _, c := range columns {
		fmt.Fprintf(w, " %s |", c.title)
	}
	fmt.Fprintf(w, "\n|%s\n", strings.Repeat(" --- |", 1+len(columns)))
	for i, t := range targets {
		fmt.Fprintf(w, "| %s |", t.label)
		for _, c := range columns {
			fmt.Fprint(w, " ", formatFigure(quantile.MedianBy(samples[i], c.of)))
			if ratios := pairedRatios(samples[i], samples[t.base], c.of); t.base != i && len(ratios) > 0 {
				fmt.Fprintf(w, " x%.2f [%.2f-%.2f]", quantile.Median(ratios), quantile.Of(ratios, 0.25), quantile.Of(ratios, 0.75))
			}
			fmt.Fprint(w, " |")
		}
		fmt.Fprintln(w)
	}
}

func formatFigure(value float64) string {
	switch {
	case math.IsNaN(value):
		return "-"
	case value < 10:
		return fmt.Sprintf("%.2f", value)
	}
	return fmt.Sprintf("%.1f", value)
}

// pairedRatios returns the ratios of a figure within each round, in ascending order. It omits the
// rounds in which the figure is undefined, such as a latency without transactions.
func pairedRatios(own, base []sliceSample, of func(sliceSample) float64) []float64 {
	var ratios []float64
	for round, s := range own {
		if ratio := of(s) / of(base[round]); !math.IsNaN(ratio) {
			ratios = append(ratios, ratio)
		}
	}
	slices.Sort(ratios)
	return ratios
}
