package failover

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// drillFaults and drillLoads are the faults and workloads of the short fault drill that every test
// run includes. These are known to be stable, because they have passed a soak test with hundreds of
// injected faults. Other faults and workloads run only in soak tests.
const (
	drillFaults = "kill-master,kill-master-agent,kill-master-mysqld,kill-follower,kill-majority,kill-all,kill-new-master,kill-while-starting," +
		"pause-master,pause-master-node,pause-follower,stutter-master,hang-master-mysqld,hang-follower-mysqld,partition,restart-master,switchover"
	drillLoads = "set,bank,lists,serializable,registers,ddl"
)

// drillSeeds are the seeds of the fault schedules that every test run includes. When a drill finds
// a bug, add its seed here.
var drillSeeds = []uint64{
	4,
	1750505289, // with this seed, the response to a COMMIT is lost, and no master is elected within proxy.connect_timeout
}

// drillLength is the number of faults that each drill injects.
const drillLength = 8

// TestDrill runs the command 'phxsql drill', without disk faults. Disk faults have separate tests.
func TestDrill(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	seeds := drillSeeds
	if other := testenv.Seed(t, seeds[0]); other != seeds[0] {
		seeds = []uint64{other}
	}
	faults := drillFaults
	if os.Geteuid() != 0 {
		faults = strings.Replace(faults, "partition,", "", 1)
		t.Run("partitions", func(t *testing.T) { t.Skip("network namespaces need root") })
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			cmd := exec.CommandContext(fixture.Timeout(t, 15*time.Minute), fixture.Program,
				"drill", "--random-seed", fmt.Sprint(seed), "--faults", strconv.Itoa(drillLength),
				"--faults-of", faults, "--workloads", drillLoads, "--dir", filepath.Join(fixture.TempDir(t), "report"))
			out, err := cmd.CombinedOutput()
			t.Logf("%s", out)
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// TestDrillOfMaintenanceAndStatements injects each fault that an operator or a client causes once. A healthy
// cluster must refuse none of them, because a refused fault tests nothing.
func TestDrillOfMaintenanceAndStatements(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	out, err := exec.CommandContext(fixture.Timeout(t, 15*time.Minute), fixture.Program,
		"drill", "--random-seed", fmt.Sprint(testenv.Seed(t, 1)), "--each", "1", "--faults-of", "maintenance,crashing-statement,space",
		"--workloads", drillLoads+",pool", "--dir", filepath.Join(fixture.TempDir(t), "report")).CombinedOutput()
	if err != nil || strings.Contains(string(out), "(refused)") {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestFaultDrillOnRunningCluster runs a drill against an existing cluster, with faults that are
// defined as shell commands.
func TestFaultDrillOnRunningCluster(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{})
	dir := t.TempDir()
	text := "user = \"" + c.User + "\"\npassword_file = \"word\"\n"
	files := map[string]string{"word": c.Password + "\n"}
	for _, n := range c.Nodes {
		text += fmt.Sprintf("[[node]]\nname = \"node%d\"\nrw = %q\nro = %q\n", n.ID, n.RW, n.RO)
		files[fmt.Sprintf("node%d.pid", n.ID)] = strconv.Itoa(n.PID())
	}
	text += fmt.Sprintf("[[fault]]\nname = \"pause\"\non = \"master\"\n"+
		"break = \"kill -STOP $(cat %[1]s/{node}.pid)\"\nmend = \"kill -CONT $(cat %[1]s/{node}.pid)\"\n", dir)
	files["stage.toml"] = text
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) (string, error) {
		args = append([]string{"drill", "--target", filepath.Join(dir, "stage.toml"), "--dir", filepath.Join(dir, "report")}, args...)
		out, err := exec.CommandContext(fixture.Timeout(t, 5*time.Minute), fixture.Program, args...).CombinedOutput()
		t.Logf("%s", out)
		return string(out), err
	}
	if out, err := run(); err == nil || !strings.Contains(out, "nothing was done") {
		t.Error("the drill was not refused without --accept cluster_damage")
	}
	for range 2 { // run twice, to check that the first run cleans up after itself
		if _, err := run("--faults", "2", "--accept", "cluster_damage"); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Exec(fixture.Timeout(t, time.Minute), "CREATE DATABASE bank"); err != nil {
		t.Fatal(err)
	}
	if out, err := run("--accept", "cluster_damage"); err == nil || !strings.Contains(out, "schemas with names that the drill uses: bank") {
		t.Error("a cluster with schemas of the drill's names was not refused")
	}
}
