package quantile

import (
	"math"
	"testing"
)

func TestQuantileBetweenTwoValuesIsTheirMean(t *testing.T) {
	values := []float64{8, 1, 4, 2}
	for q, want := range map[float64]float64{0: 1, 0.5: 3, 0.99: 6, 1: 8} {
		if got := Of(values, q); got != want || values[0] != 8 {
			t.Errorf("quantile %v of %v is %v, want %v", q, values, got, want)
		}
	}
	if got := MedianBy(values[:3], math.Sqrt); got != 2 || !math.IsNaN(Median(nil)) {
		t.Errorf("the medians are %v and %v", got, Median(nil))
	}
}
