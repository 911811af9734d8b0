package powerloss

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// mountPoints has a key for the directory of each disk that the tests have mounted.
var mountPoints sync.Map

// abortDisksOnSignal aborts the disks' connections when the program is interrupted. A thread that waits for a disk of its own
// process could otherwise never exit, because the threads that serve the disk are gone.
func abortDisksOnSignal() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		received := <-signals
		syscall.ForkLock.Lock() // no further disk can be mounted; see Disk.mount
		for dir := range mountPoints.Range {
			_ = unix.Unmount(dir.(string), unix.MNT_FORCE) // it aborts the requests even if it fails
			_ = unix.Unmount(dir.(string), unix.MNT_DETACH)
		}
		signal.Reset()
		_ = syscall.Kill(os.Getpid(), received.(syscall.Signal))
	}()
}

// mountDisk mounts a disk for a test.
func mountDisk(t *testing.T, journal bool) (*Disk, string) {
	t.Helper()
	testenv.NotShort(t)
	if err := Possible(); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	opt := Options{Dir: filepath.Join(dir, "mnt"), Store: filepath.Join(dir, "store")}
	if journal {
		opt.Journal = []string{""}
	}
	mountPoints.Store(opt.Dir, true)
	d, err := Mount(opt)
	if err != nil {
		t.Fatal(err)
	}
	// Unmount the disk if it hangs. The test process both serves and uses the disk, so the process
	// would otherwise block forever and could not be killed.
	rescue := time.AfterFunc(time.Minute, func() {
		t.Error("the disk hangs")
		_ = d.unmount()
	})
	t.Cleanup(func() {
		rescue.Stop()
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d, d.opt.Dir
}

// must fails the test if any error is not nil.
func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func put(t *testing.T, name, text string, sync bool) {
	t.Helper()
	f, err := os.Create(name)
	must(t, err)
	_, err = f.WriteString(text)
	if sync {
		err = errors.Join(err, f.Sync())
	}
	must(t, err, f.Close())
}

// checkContent checks the content of a file. If the expected content is "-", the file must not
// exist.
func checkContent(t *testing.T, name, want string) {
	t.Helper()
	b, err := os.ReadFile(name)
	got := string(b)
	if errors.Is(err, fs.ErrNotExist) {
		got = "-"
	} else if err != nil {
		t.Fatal(err)
	}
	if got != want {
		t.Errorf("%s holds %q, not %q", filepath.Base(name), got, want)
	}
}

func syncDir(t *testing.T, dir string) {
	t.Helper()
	must(t, vfs.OS{}.SyncDir(dir))
}

// awaitWaiting waits until a request is blocked on the disk.
func awaitWaiting(t *testing.T, d *Disk) {
	t.Helper()
	testenv.Eventually(t, "a call that waits for the disk", func() bool { return d.Waiting() > 0 })
}

func TestPowerCutDiscardsUnsyncedChanges(t *testing.T) {
	d, dir := mountDisk(t, false)
	at := func(name string) string { return filepath.Join(dir, name) }
	put(t, at("whole"), "synced", true)
	put(t, at("empty"), "not synced", false)
	put(t, at("longer"), "one", true)
	put(t, at("removed"), "removed", true)
	put(t, at("old"), "renamed", true)
	put(t, at("cut off"), "all of it", true)
	syncDir(t, dir)

	put(t, at("nameless"), "synced", true) // the file is synced, but its directory entry is not
	must(t, os.WriteFile(at("whole"), []byte("SYNC"), 0o600), os.Remove(at("removed")), os.Rename(at("old"), at("new")), os.Truncate(at("cut off"), 3))
	f, err := os.OpenFile(at("longer"), os.O_APPEND|os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteString(" two")
	must(t, err, f.Close())
	checkContent(t, at("whole"), "SYNC")
	checkContent(t, at("longer"), "one two")
	checkContent(t, at("cut off"), "all")
	checkContent(t, at("old"), "-")

	must(t, d.Cut(nil))
	for name, want := range map[string]string{
		"whole": "synced", "empty": "", "longer": "one", "removed": "removed", "old": "renamed", "new": "-", "nameless": "-", "cut off": "all of it",
	} {
		checkContent(t, at(name), want)
	}
}

// On a disk that simulates a journaling file system, any sync makes earlier directory changes
// durable, but not the contents of other files.
func TestSyncOnJournaledDiskPersistsEarlierDirectoryChanges(t *testing.T) {
	d, dir := mountDisk(t, true)
	at := func(name string) string { return filepath.Join(dir, name) }
	must(t, os.Mkdir(at("folder"), 0o700))
	put(t, at("folder/early"), "not synced", false)
	put(t, at("synced"), "synced", true)
	put(t, at("late"), "late", false)
	must(t, d.Cut(nil))
	checkContent(t, at("folder/early"), "")
	checkContent(t, at("synced"), "synced")
	checkContent(t, at("late"), "-")
}

// The test replaces a file by renaming a new file over it. After a power cut, the file is
// guaranteed to have either the old or the new content only if the new file was synced before the
// rename.
func TestReplacingFileByRenameIsSafeOnlyAfterSync(t *testing.T) {
	for name, c := range map[string]struct {
		journal, content, folder bool
		want                     string
	}{
		"nothing synced":                   {false, false, false, "old"},
		"content synced":                   {false, true, false, "old"},
		"all synced":                       {false, true, true, "new"},
		"folder synced, content not":       {false, false, true, ""},
		"journal, content synced":          {true, true, false, "old"}, // the rename came after the sync, so it is not durable
		"journal, folder synced":           {true, true, true, "new"},
		"journal, folder synced, not file": {true, false, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			d, dir := mountDisk(t, c.journal)
			file, tmp := filepath.Join(dir, "file"), filepath.Join(dir, "tmp")
			put(t, file, "old", true)
			syncDir(t, dir)
			put(t, tmp, "new", c.content)
			must(t, os.Rename(tmp, file))
			if c.folder {
				syncDir(t, dir)
			}
			checkContent(t, file, "new")
			must(t, d.Cut(nil))
			checkContent(t, file, c.want)
		})
	}
}

// After a power cut that randomly keeps some unsynced data, each sector has either its old or its
// new content. Synced sectors that were not overwritten are intact.
func TestRandomPowerCutNeverTearsSectors(t *testing.T) {
	d, dir := mountDisk(t, false)
	name := filepath.Join(dir, "f")
	const sectors = 40
	mark := func(gen byte) []byte { return bytes.Repeat([]byte{gen}, sectors*sectorSize) }
	put(t, name, string(mark('a')), true)
	syncDir(t, dir)
	old, fresh := 0, 0
	base := testenv.Seed(t, 0)
	for seed := base; seed < base+20; seed++ {
		must(t, os.Truncate(name, sectors*sectorSize))
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		must(t, err)
		_, err = f.WriteAt(mark('a'), 0)
		must(t, err, f.Sync())
		_, err = f.WriteAt(mark('b'), 10*sectorSize)
		must(t, err, f.Close())
		must(t, d.Cut(rand.New(rand.NewPCG(seed, 1))))
		b, err := os.ReadFile(name)
		must(t, err)
		for i := 0; i < len(b); i += sectorSize {
			s := b[i:min(i+sectorSize, len(b))]
			if bytes.Count(s, s[:1]) != len(s) {
				t.Fatalf("seed %d: sector %d is torn", seed, i/sectorSize)
			}
			switch n := i / sectorSize; {
			case s[0] == 'a' && n < sectors:
				if n >= 10 {
					old++
				}
			case (s[0] == 'b' && n >= 10) || (s[0] == 0 && n >= sectors):
				fresh++
			default:
				t.Fatalf("seed %d: sector %d of %d holds %q", seed, n, len(b)/sectorSize, s[0])
			}
		}
	}
	if old < 100 || fresh < 100 {
		t.Errorf("%d sectors have the old content and %d the new: not random enough", old, fresh)
	}
}

func TestFullDiskRejectsFileGrowth(t *testing.T) {
	d, dir := mountDisk(t, false)
	must(t, os.Mkdir(filepath.Join(dir, "log"), 0o700), os.Mkdir(filepath.Join(dir, "data"), 0o700))
	name := filepath.Join(dir, "log", "f")
	put(t, name, "full", true)
	d.Set("log", Fault{Full: true})
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	if _, err := f.WriteAt([]byte("more"), 4); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a file grows on a full disk: %v", err)
	}
	if err := unix.Fallocate(int(f.Fd()), 0, 0, 1<<20); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("fallocate on a full disk: %v", err)
	}
	if free, err := (vfs.OS{}).FreeSpace(filepath.Join(dir, "log")); err != nil || free != 0 {
		t.Errorf("a full disk has %d bytes: %v", free, err)
	}
	_, err = f.WriteAt([]byte("FULL"), 0)
	must(t, err, f.Sync())
	put(t, filepath.Join(dir, "data", "f"), "elsewhere", true)
	d.Repair()
	_, err = f.WriteAt([]byte("more"), 4)
	must(t, err)
	checkContent(t, name, "FULLmore")
}

func TestFilesUseAndReturnLimitedSpace(t *testing.T) {
	d, dir := mountDisk(t, false)
	put(t, filepath.Join(dir, "older"), "does not count", true)
	d.LeaveSpace(4 * blockSize)
	checkFree := func(want int64) {
		t.Helper()
		if free, err := (vfs.OS{}).FreeSpace(dir); err != nil || free != want {
			t.Errorf("%d bytes are free, want %d: %v", free, want, err)
		}
	}
	f, err := os.Create(filepath.Join(dir, "f"))
	must(t, err)
	defer f.Close()
	_, err = f.Write(make([]byte, 3*blockSize))
	must(t, err, os.Remove(f.Name()))
	checkFree(blockSize) // an open file keeps its space
	if err := unix.Fallocate(int(f.Fd()), 0, 0, 5*blockSize); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a file outgrows the disk: %v", err)
	}
	must(t, f.Truncate(blockSize))
	checkFree(3 * blockSize)
	d.Repair()
	checkFree(diskSize)
}

func TestFaultsMakeSyncsBlockOrFail(t *testing.T) {
	d, dir := mountDisk(t, false)
	f, err := os.Create(filepath.Join(dir, "f"))
	must(t, err)
	defer f.Close()
	syncDir(t, dir)
	_, err = f.WriteString("text")
	must(t, err)

	d.Set("", Fault{Fail: true})
	if err := f.Sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("a failing sync returned %v", err)
	}
	d.Set("", Fault{Stuck: true})
	done := make(chan error, 1)
	go func() { done <- f.Sync() }()
	awaitWaiting(t, d)
	d.Repair()
	must(t, <-done)

	const delay = 30 * time.Millisecond
	d.Set("", Fault{Delay: delay})
	began := time.Now()
	must(t, f.Sync())
	if took := time.Since(began); took < delay {
		t.Errorf("a slow sync took %v", took)
	}

	// A power cut makes blocked requests fail.
	d.Set("", Fault{Stuck: true})
	_, err = f.WriteString(" and more")
	must(t, err)
	go func() { done <- f.Sync() }()
	awaitWaiting(t, d)
	must(t, d.Cut(nil))
	if err := <-done; err == nil {
		t.Error("a sync that was cut has succeeded")
	}
	checkContent(t, filepath.Join(dir, "f"), "text")
}

// A frozen disk serves no request, so the power cut is simultaneous for all processes.
func TestFrozenDiskBlocksAllRequests(t *testing.T) {
	d, dir := mountDisk(t, false)
	put(t, filepath.Join(dir, "f"), "text", true)
	syncDir(t, dir)
	d.Freeze()
	done := make(chan error, 1)
	go func() { done <- os.WriteFile(filepath.Join(dir, "f"), []byte("late"), 0o600) }()
	awaitWaiting(t, d)
	must(t, d.Cut(nil))
	if err := <-done; err == nil {
		t.Error("a write succeeded after the cut")
	}
	checkContent(t, filepath.Join(dir, "f"), "text")
}

// Besides plain reads and writes, the file system supports reading an open file that was removed,
// memory mappings, Unix sockets, links, large directories and O_DIRECT.
func TestFileSystemSupportsFeaturesThatServersNeed(t *testing.T) {
	_, dir := mountDisk(t, false)
	at := func(name string) string { return filepath.Join(dir, name) }
	put(t, at("unlinked"), "still there", false)
	f, err := os.OpenFile(at("unlinked"), os.O_RDWR, 0)
	must(t, err, os.Remove(at("unlinked")))
	defer f.Close()
	b := make([]byte, 5)
	if _, err := f.ReadAt(b, 0); err != nil || string(b) != "still" {
		t.Errorf("an open file that was removed holds %q: %v", b, err)
	}
	m, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	// Write to the memory mapping through a system call rather than from Go code, to avoid a
	// deadlock. A page fault in Go code blocks one of the Go scheduler's processors. The disk is
	// served by this same process, and needs a processor to handle the page fault.
	text := filepath.Join(t.TempDir(), "text")
	put(t, text, "STILL", false)
	from, err := os.Open(text)
	must(t, err)
	_, err = from.Read(m[:5])
	must(t, err, from.Close())
	must(t, unix.Msync(m, unix.MS_SYNC), unix.Munmap(m))
	if _, err := f.ReadAt(b, 0); err != nil || string(b) != "STILL" {
		t.Errorf("after a write through memory it holds %q: %v", b, err)
	}
	l, err := net.Listen("unix", at("sock"))
	must(t, err)
	c, err := net.Dial("unix", at("sock"))
	must(t, err, c.Close(), l.Close())
	must(t, os.Symlink("target", at("link")), os.Link(at("link"), at("link2")), os.MkdirAll(at("a/b/c"), 0o700), os.Chmod(at("a"), 0o711))
	if to, err := os.Readlink(at("link2")); err != nil || to != "target" {
		t.Errorf("a link leads to %q: %v", to, err)
	}
	for i := range 500 {
		put(t, at(fmt.Sprintf("a/%03d", i)), "x", false)
	}
	es, err := os.ReadDir(at("a"))
	if err != nil || len(es) != 501 {
		t.Errorf("a folder lists %d of 501 names: %v", len(es), err)
	}
	direct, err := os.OpenFile(at("direct"), os.O_RDWR|os.O_CREATE|unix.O_DIRECT, 0o600)
	must(t, err, direct.Close(), os.RemoveAll(at("a")))
}

// writerDir is the environment variable that passes the log directory to the writer process.
const writerDir = "PHXSQL_POWERLOSS_LOG"

func TestMain(m *testing.M) {
	if dir := os.Getenv(writerDir); dir != "" {
		if err := writeLog(dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	abortDisksOnSignal()
	os.Exit(m.Run())
}

// writeLog appends records to a write-ahead log until its process is killed. It first prints the
// sequence number of the last existing record. It then prints the number of each new record after
// syncing the record.
func writeLog(dir string) error {
	l, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: dir, SegmentSize: 64 << 10})
	if err != nil {
		return err
	}
	_, last := l.Bounds(1)
	for i := last; ; i++ {
		if _, err := fmt.Println(i); err != nil {
			return err
		}
		if _, err := l.Append(wal.Record{Group: 1, Kind: wal.KindEntry, Index: i + 1, Payload: make([]byte, 900)}); err != nil {
			return err
		}
		if _, err := l.Sync(); err != nil {
			return err
		}
	}
}

// After a power cut, the WAL still has all synced records, no matter which unsynced data survives.
// The writer is a separate process that is killed at the power cut.
func TestWALKeepsSyncedRecordsAcrossPowerCuts(t *testing.T) {
	d, dir := mountDisk(t, false)
	synced := uint64(0)
	base := testenv.Seed(t, 0)
	for seed := base; seed < base+6; seed++ {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), writerDir+"="+filepath.Join(dir, "log"))
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.StdoutPipe()
		must(t, err, cmd.Start())
		t.Cleanup(func() { _ = cmd.Process.Kill() })
		lines := bufio.NewScanner(out)
		next := func() uint64 {
			i, err := strconv.ParseUint(lines.Text(), 10, 64)
			must(t, err)
			return i
		}
		if !lines.Scan() {
			t.Fatalf("seed %d: the log does not open: %s", seed, &stderr)
		}
		first := next()
		if first < synced {
			t.Fatalf("seed %d: the log ends at %d, synced was %d", seed, first, synced)
		}
		for synced = first; synced < first+100 && lines.Scan(); {
			synced = next()
		}
		if synced < first+100 {
			t.Fatalf("seed %d: the log ends at %d, it began at %d: %s", seed, synced, first, &stderr)
		}
		d.Freeze()
		must(t, cmd.Process.Kill(), d.Cut(rand.New(rand.NewPCG(seed, 2))))
		for lines.Scan() { // read what the writer printed before it was killed
			if i, err := strconv.ParseUint(lines.Text(), 10, 64); err == nil {
				synced = max(synced, i)
			}
		}
		_ = cmd.Wait() // an error is expected, because the writer was killed
	}
}

// A frozen disk does not block mounting another one.
func TestFrozenDiskDoesNotBlockOtherDisks(t *testing.T) {
	d, _ := mountDisk(t, false)
	d.Freeze()
	mountDisk(t, false)
	must(t, d.Cut(nil))
}

// If a child process inherited the FUSE descriptor, the disk would hang instead of failing when the
// serving process dies. Processes that are blocked on the disk could then not be killed.
func TestChildrenDoNotInheritFuseDescriptor(t *testing.T) {
	mountDisk(t, false)
	cmd := exec.Command("sh", "-c", "ls -l /proc/$$/fd")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if bytes.Contains(out, []byte(fuseDevice)) {
		t.Errorf("a child holds the device:\n%s", out)
	}
}

// Waiting returns the number of requests that are blocked on a frozen or stuck disk.
func (d *Disk) Waiting() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.waiting
}

func TestSpaceIsCountedInFragments(t *testing.T) {
	_, dir := mountDisk(t, false)
	if size, free := datadir.Volume(dir); size != diskSize || free == 0 || free > size {
		t.Errorf("%d of %d bytes are free on a disk of %d", free, size, diskSize)
	}
}
