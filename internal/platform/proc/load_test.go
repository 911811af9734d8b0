package proc

import (
	"os"
	"testing"
	"testing/fstest"
)

func TestMachineLoad(t *testing.T) {
	for _, c := range []struct {
		average, pressure, want string
		overloaded              bool
	}{
		{"61.20 9.00 3.00 63/410 77", "some avg10=98.10 avg60=1.00 avg300=1.00 total=7", "load average 61.2 on 2 CPUs, CPU pressure 98%", true},
		{"61.20 9.00 3.00 1/410 77", "some avg10=2.00 avg60=1.00 avg300=1.00 total=7", "load average 61.2 on 2 CPUs, CPU pressure 2%", false},
		{"61.20 9.00 3.00 63/410 77", "", "load average 61.2 on 2 CPUs", true},
		{"2.50 9.00 3.00 3/410 77", "", "load average 2.5 on 2 CPUs", false},
		{"", "", "load average 0.0 on 0 CPUs", false},
	} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, fstest.MapFS{"loadavg": {Data: []byte(c.average)}, "pressure/cpu": {Data: []byte(c.pressure)}}); err != nil {
			t.Fatal(err)
		}
		l := readLoad(dir, 2)
		if l.String() != c.want || l.Overloaded() != c.overloaded {
			t.Errorf("%+v: got %v, overloaded %v", c, l, l.Overloaded())
		}
	}
}
