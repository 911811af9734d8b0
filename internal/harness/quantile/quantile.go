// Package quantile summarizes the measurements of benchmarks.
package quantile

import (
	"math"
	"slices"
)

// Of returns the quantile q, from 0 to 1, of values in any order. A quantile between two values is
// their mean. The result is NaN if there are no values.
func Of(values []float64, q float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	if !slices.IsSorted(values) {
		values = slices.Sorted(slices.Values(values))
	}
	at := q * float64(len(values)-1)
	return (values[int(math.Floor(at))] + values[int(math.Ceil(at))]) / 2
}

// Median returns the quantile 0.5.
func Median(values []float64) float64 { return Of(values, 0.5) }

// MedianBy returns the median of one figure of the samples.
func MedianBy[S any](samples []S, figure func(S) float64) float64 {
	values := make([]float64, len(samples))
	for i, s := range samples {
		values[i] = figure(s)
	}
	return Median(values)
}
