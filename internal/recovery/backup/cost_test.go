package backup

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"net/http"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/s3test"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

var archiveDays = flag.Int("archive-days", 30, "the age of the old archive in the tests of costs, in days")

func perMonth(u s3test.Usage, d time.Duration) float64 {
	return u.Dollars() * float64(30*day) / float64(d)
}

// documentedUsage is the formula in "Cost of requests" in the manual, for an hour of three data nodes.
// The delay is 0 for an idle cluster.
func documentedUsage(delay float64) s3test.Usage {
	const checks = 36*(3-1) + 72
	u := s3test.Usage{Put: 180 + checks, Get: 180 + 36}
	if delay > 0 {
		u = s3test.Usage{Put: int(7200/delay) + checks, Get: int(10800/delay) + 36}
	}
	return u
}

// measureCost returns the monthly price of a cluster's requests. They must match the manual and the metric.
func measureCost(t *testing.T, versioned bool, delay time.Duration) (dollars float64) {
	synctest.Test(t, func(t *testing.T) {
		c := newBucketCluster(t, 0)
		c.bucket.Versioned = versioned
		pass, period := c.idle, time.Hour
		if delay > 0 {
			pass, period = c.busy, 10*time.Minute
			c.config.LogDelay = config.Duration(delay)
		}
		c.start()
		pass(3 * time.Minute)
		counted := c.countedRequests()
		u := pass(period)
		for kind, n := range c.countedRequests() {
			counted[kind] = n - counted[kind]
		}
		if want := map[string]int{"put": u.Put, "list": u.List, "get": u.Get, "delete": u.Delete}; !maps.Equal(counted, want) {
			t.Errorf("the members have counted %v, and the bucket %v", counted, want)
		}
		c.checkHealthy()
		if age, limit := time.Since(c.members[0].Status().At), max(delay, quietUpdateInterval)+2*pollInterval; age > limit {
			t.Errorf("the latest restorable time is %v ago", age)
		}
		dollars = perMonth(u, period)
		t.Logf("versioned %v, delay %v: %+v in %v, $%.2f a month", versioned, delay, u, period, dollars)
	})
	return dollars
}

func (c *bucketCluster) countedRequests() map[string]int {
	sums := map[string]int{}
	for _, b := range c.members {
		for kind, n := range b.BucketRequests() {
			sums[kind] += int(n)
		}
	}
	return sums
}

func TestRequestsCostWhatTheManualSays(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Second, 10 * time.Second, 30 * time.Second} {
		plain, versioned := measureCost(t, false, delay), measureCost(t, true, delay)
		if want := perMonth(documentedUsage(delay.Seconds()), time.Hour); math.Abs(plain-want) > want/10 {
			t.Errorf("delay %v: $%.2f, and $%.2f according to the manual", delay, plain, want)
		}
		if versioned > 1.25*plain || (delay == 0 && versioned >= 2) {
			t.Errorf("delay %v: $%.2f, and $%.2f with versioning", delay, plain, versioned)
		}
	}
}

func TestCommitIsArchivedAfterTheDelayOrWhenAnObjectIsFull(t *testing.T) {
	for _, test := range []struct {
		delay, want time.Duration
		size        int
	}{{time.Second, time.Second, 10}, {30 * time.Second, 30 * time.Second, 10}, {30 * time.Second, time.Second, objectSize}} {
		synctest.Test(t, func(t *testing.T) {
			c := newBucketCluster(t, 0)
			c.config.LogDelay, c.log.size = config.Duration(test.delay), test.size
			c.start()
			c.idle(10 * time.Minute)
			c.log.commit()
			for want, pause := range []time.Duration{test.want - time.Second/2, time.Second} {
				c.idle(pause)
				spans, err := c.archive().Spans(t.Context(), c.log.Chosen())
				if len(spans) != want || err != nil || !c.members[0].advancing() {
					t.Errorf("%+v: archived %v, %v; want %d objects", test, spans, err, want)
				}
			}
		})
	}
}

// Whatever the latest point in time needs is checked every five minutes, although an inventory of this archive is rarer.
func TestDamageToTheLatestBackupIsFoundWithinMinutes(t *testing.T) {
	const days = 12
	newest := fmt.Sprintf("%020d-", days*objectsPerDay+1)
	remove := func(prefix string) func(*bucketCluster) {
		return func(c *bucketCluster) {
			c.bucket.Remove(func(key string) bool { return strings.HasPrefix(key, prefix) })
		}
	}
	mark := func(folder string) func(*bucketCluster) {
		return func(c *bucketCluster) {
			for o, err := range c.store().List(c.Context(), "C/"+folder, newest) {
				c.check(err)
				c.bucket.Add("C/"+folder+"/.damaged-"+o.Name, nil, time.Now())
				break
			}
		}
	}
	for name, damage := range map[string]func(*bucketCluster){
		"manifest": remove("C/copies/" + newest), "data": remove("C/data/" + newest), "log": remove("C/log/" + newest), "everything": remove(""),
		"marked backup": mark("copies"), "marked log": mark("log"),
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newBucketCluster(t, days)
			c.start()
			c.idle(time.Minute)
			c.checkHealthy()
			damage(c)
			c.idle(bucketSurveyInterval)
			if st := c.members[0].Status(); (st.Defects == 0 && st.Unrestorable == "") || reasons(c.members[0]) == "" {
				t.Errorf("%s: status %+v, problems %q", name, st, reasons(c.members[0]))
			}
		})
	}
}

// The versions of a deleted backup expire, so its loss must not wait for the next inventory.
func TestLossOfAnOlderBackupIsFoundWithinMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBucketCluster(t, 12)
		c.start()
		c.idle(time.Minute)
		c.checkHealthy()
		c.bucket.Remove(func(key string) bool { return strings.HasPrefix(key, fmt.Sprintf("C/copies/%020d-", 1)) })
		c.idle(bucketSurveyInterval)
		if problems := reasons(c.members[0]); !strings.Contains(problems, "deleted before they expired") {
			t.Errorf("problems: %q", problems)
		}
	})
}

func TestOldObjectsAreCheckedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const days = 12
		c := newBucketCluster(t, days)
		c.config.Keep = config.Duration((days-1)*day + time.Hour/2)
		c.start()
		c.idle(time.Minute)
		c.bucket.Remove(func(key string) bool { return strings.HasPrefix(key, fmt.Sprintf("C/log/%020d-", 2)) })
		c.idle(2 * bucketSurveyInterval)
		if st := c.members[0].Status(); st.Defects != 1 || st.FullBackups != days+1 {
			t.Errorf("after the loss of an old object: %+v", st)
		}
		c.idle(time.Hour)
		if st := c.members[0].Status(); st.Defects != 0 || st.FullBackups != days {
			t.Errorf("after the expiry of the first backup: %+v", st)
		}
	})
}

// slowListings delays each page of a listing, as a distant store does.
type slowListings struct{ http.RoundTripper }

func (s slowListings) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Has("continuation-token") {
		_ = retry.Sleep(r.Context(), 5*time.Second)
	}
	return s.RoundTripper.RoundTrip(r)
}

func TestNewSenderArchivesWhileItListsTheArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBucketCluster(t, 12)
		c.start(func(o *Options) { o.Transport = slowListings{o.Transport} })
		c.busy(10 * time.Second)
		if st := c.members[0].Status(); !st.Unexamined || !st.At.IsZero() || st.Through+40 < c.log.Chosen() {
			t.Errorf("the log ends at %d, and the status is %+v", c.log.Chosen(), st)
		}
		c.busy(time.Minute)
		if st := c.members[0].Status(); time.Since(st.At) > 3*time.Second {
			t.Errorf("after the listing, the status is %+v", st)
		}
	})
}

// report runs a step, and logs its requests, the CPU time of the members and the mock, and the growth of the heap.
func (c *bucketCluster) report(what string, step func() s3test.Usage) s3test.Usage {
	measure := func() (time.Duration, int64) {
		var usage syscall.Rusage
		var memory runtime.MemStats
		c.check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		runtime.ReadMemStats(&memory)
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), int64(memory.HeapAlloc)
	}
	runtime.GC()
	cpuBefore, heapBefore := measure()
	u := step()
	cpu, _ := measure()
	runtime.GC()
	_, heap := measure()
	c.Logf("%-22s %+v, CPU %v, heap %+d KiB", what, u, (cpu - cpuBefore).Round(time.Millisecond), (heap-heapBefore)>>10)
	return u
}

// reportReaders logs the costs of the operations that read the archive.
func (c *bucketCluster) reportReaders() {
	c.report("backup list", func() s3test.Usage {
		_, err := List(c.Context(), c.store(), "C")
		c.check(err)
		return c.bucket.TakeUsage()
	})
	var v *archive.Inventory
	c.report("start of a restore", func() s3test.Usage {
		var err error
		v, err = c.archive().Inventory(c.Context())
		c.check(err)
		c.check(v.CheckLatest())
		return c.bucket.TakeUsage()
	})
	c.report("expiry of one day", func() s3test.Usage {
		c.check(v.Sweep(c.Context(), archive.Retention{Horizon: v.FullBackups[1].Completed}, time.Now()))
		return c.bucket.TakeUsage()
	})
}

// With -archive-days 1826 -v, this test prints the costs at five years.
func TestCostsDoNotGrowWithTheArchive(t *testing.T) {
	var busy [2]s3test.Usage
	for n, days := range []int{7, *archiveDays} {
		synctest.Test(t, func(t *testing.T) {
			c := newBucketCluster(t, days)
			objects := days * (objectsPerDay + 4)
			period := bucketSurveyInterval * time.Duration(1+objects/surveyPage)
			t.Logf("%d days, %d objects, an inventory every %v", days, objects, period)
			c.start()
			start := c.report("change of the sender", func() s3test.Usage { return c.idle(2 * time.Minute) })
			if limit := objects/1000 + 40; start.List > limit {
				t.Errorf("a new sender lists %d pages, want at most %d", start.List, limit)
			}
			busy[n] = c.report("two busy minutes", func() s3test.Usage { return c.busy(2 * time.Minute) })
			hours := int(period/time.Hour) + 1
			idle := c.report(fmt.Sprint(hours, " idle hours"), func() s3test.Usage { return c.idle(time.Duration(hours) * time.Hour) })
			if dollars := perMonth(idle, time.Duration(hours)*time.Hour); dollars >= 2 {
				t.Errorf("%d days: an idle month costs $%.2f", days, dollars)
			}
			c.checkHealthy()
			c.stop()
			c.reportReaders()
		})
	}
	if busy[1].Dollars() > 1.02*busy[0].Dollars() {
		t.Errorf("new objects take %+v in a young archive, and %+v in an old one", busy[0], busy[1])
	}
}
