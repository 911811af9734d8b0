package runaway

import (
	"os"
	"testing"
	"time"
)

var oneVolume = &layout{has: [contents]bool{true, true, true}}

func hasWritten(bytes int64) *session {
	return &session{running: true, event: 1, diskUsage: diskUsage{written: bytes}}
}

// A job keeps replacing a small file, while the files of a sort or a hash join grow.
func TestFilesAreChargedToTheirOwner(t *testing.T) {
	for _, c := range []struct{ files, jobWrites int64 }{{1, 5 * mib}, {1, 90 * mib}, {32, 5 * mib}, {32, 90 * mib}} {
		before := &sample{}
		for i := int64(1); i <= 20; i++ {
			job, offender := hasWritten(c.jobWrites), hasWritten(8*mib)
			now := &sample{at: time.Unix(i, 0), free: (500 - 8*i) * mib, sessions: map[uint32]*session{1: job, 2: offender}}
			now.files = map[uint64]*tempFile{uint64(100 + i): {size: 5 * mib}}
			for inode := range uint64(c.files) {
				now.files[inode] = &tempFile{size: i * 8 * mib / c.files}
			}
			now.attributeDisk(before, oneVolume)
			if i > 1 && (job.taken() > 5*mib || offender.taken() != i*8*mib) {
				t.Fatalf("%+v, sample %d: the job has %d bytes, and the offender %d", c, i, job.taken(), offender.taken())
			}
			before = now
		}
	}
}

// The free space and the files are not measured at the same moment, so a short-lived file can appear in only one of them.
func TestJobIsChargedOnlyForLastingGrowth(t *testing.T) {
	const file = 20 * mib
	for _, perSample := range []int64{0, 30 * mib} {
		before := &sample{}
		for i := range int64(50) {
			job := hasWritten(file + perSample)
			now := &sample{free: 2000*mib - i*perSample - i%2*file, sessions: map[uint32]*session{1: job}}
			now.attributeDisk(before, oneVolume)
			if want := i * perSample; job.stored < want || job.stored > want+file {
				t.Fatalf("sample %d: the job has stored %d MiB, but is charged for %d", i, want/mib, job.stored/mib)
			}
			before = now
		}
	}
}

func TestCommitIsChargedForWhatItHasYetToWrite(t *testing.T) {
	before := &sample{}
	for _, c := range []struct {
		state             string
		free, cache, want int64
	}{
		{"updating", 300, 100, 100},
		{"waiting for handler commit", 240, 100, 40},
		{"Waiting for semi-sync ACK from replica", 300, 0, 100},
		{"Waiting for semi-sync ACK from replica", 200, 0, 0},
	} {
		s := &session{running: true, event: 1, state: c.state, diskUsage: diskUsage{binlog: c.cache, cache: c.cache}}
		now := &sample{free: c.free, sessions: map[uint32]*session{1: s}}
		now.attributeDisk(before, oneVolume)
		if s.commit != c.want {
			t.Errorf("%+v: got %d", c, s.commit)
		}
		before = now
	}
}

// A scan fills the buffer pool, and a stored program frees all that it allocates, while a third statement grows.
func TestMemoryIsChargedToItsHolder(t *testing.T) {
	pagesPerMiB := int64(mib / os.Getpagesize())
	before := &sample{}
	for i := range int64(10) {
		scan := &session{running: true, counter: i * 20 * pagesPerMiB, memoryUsage: memoryUsage{fileIO: i * mib}}
		program := &session{running: true, counter: i * 50 * pagesPerMiB, step: uint64(i)}
		offender := &session{running: true, counter: i * 5 * pagesPerMiB}
		now := &sample{
			resident: i * 25 * mib, bufferPool: i * 20 * mib, counter: i * 75 * pagesPerMiB,
			sessions: map[uint32]*session{1: scan, 2: program, 3: offender},
		}
		now.boundMemory(before)
		now.chargeMemory(before)
		if scan.usage() != 0 || program.usage() != 0 || offender.usage() != i*5*mib {
			t.Fatalf("sample %d: scan %d, program %d, offender %d", i, scan.usage(), program.usage(), offender.usage())
		}
		before = now
	}
}
