package archive

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// The bucket locks each object for ten minutes, which is longer than the retention period.
func TestArchiveWorksInBucketThatLocksObjects(t *testing.T) {
	s, b := openInProcess(t, "")
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		locked := r.Method != http.MethodGet && s.now.Sub(s.times[strings.TrimPrefix(r.URL.Path, "/vault/")]) < 10*time.Minute
		if locked {
			writeS3Error(w, http.StatusForbidden, "AccessDenied")
		}
		return locked
	}
	const last = keptVersions + 16
	var a *Archive
	for i := paxos.Instance(1); i <= last; i++ {
		s.now = minute(i)
		if i%8 == 1 { // another member takes over
			a = Of(b, "C")
			_, err := PutProbe(t.Context(), b, "C-1")
			if err := errors.Join(err, a.PrepareWrites(t.Context(), b, "C-1"), a.PutTestRestore(t.Context(), TestRestore{At: s.now})); err != nil {
				t.Fatal(err)
			}
		}
		putLog(t, a, i, i)
		if i%4 != 0 {
			continue
		}
		putCopy(t, a, i, i)
		if err := a.Sweep(t.Context(), Retention{Horizon: s.now}, s.now); i > 4 && !errors.Is(err, ErrLocked) {
			t.Fatalf("minute %d: %v", i, err)
		}
		v := inventory(t, Of(b, "C"))
		want := []Range{{minute(max(i, 12) - 8), s.now}}
		if !slices.Equal(v.Ranges(), want) || len(v.Defects()) > 0 || v.Progress.End != i || !v.TestRestore.At.Equal(minute(i-(i-1)%8)) {
			t.Fatalf("minute %d: ranges %v, defects %v, %+v, %+v", i, v.Ranges(), v.Defects(), v.Progress, v.TestRestore)
		}
	}
	for folder, want := range map[string]int{"C/log": 10, "C/data": 3, "C/current.versions": keptVersions} {
		if got := names(t, b, folder, ""); len(got) != want {
			t.Errorf("%s has %d objects, want %d", folder, len(got), want)
		}
	}
	for range 2 {
		if err := b.Put(t.Context(), "repeated", []byte("x")); err != nil {
			t.Error(err)
		}
	}
}
