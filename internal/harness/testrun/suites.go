package main

import (
	"regexp"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// suite selects tests, and says how they run.
type suite struct {
	packages func(*testPackage) bool
	tests    func(testFunc) bool // nil selects all tests
	short    bool                // tests that start a server skip themselves
	race     bool                // the race detector is on
	env      []string
	// background is true if the suite has end-to-end tests. They leave processors idle while they wait for leases and
	// timeouts, so the packages that start no server run beside them.
	background bool
}

var suites = map[string]suite{
	"short":     {packages: isUnit, short: true},
	"race":      {packages: isConcurrent, short: true, race: true},
	"race-core": {packages: isConcurrentCore, short: true, race: true},
	"basic":     {packages: isAny, background: true, env: []string{testenv.EnvBasic + "=1"}},
	"rest":      {packages: isAny, background: true, tests: func(t testFunc) bool { return t.onlyFull }},
	"unit":      {packages: isUnit},
	"e2e":       {packages: (*testPackage).isEndToEnd},
	"all":       {packages: isAny, background: true},
}

func isAny(*testPackage) bool { return true }

func isUnit(p *testPackage) bool { return !p.isEndToEnd() }

// isConcurrent selects the packages that are worth the seconds which the race detector adds to each build.
// The package arch only reads source files.
func isConcurrent(p *testPackage) bool {
	return isUnit(p) && p.concurrent && p.dir != "internal/harness/arch"
}

func isConcurrentCore(p *testPackage) bool { return isConcurrent(p) && corePackages.MatchString(p.dir) }

var (
	// corePackages hold the code that commits and failovers run.
	corePackages = regexp.MustCompile(`^(paxos|vfs|wal|internal/(cluster/(failover|peers)|consensus|platform|proxy|replication))(/|$)`)
	// computingPackages are CPU-bound and do not depend on timing, so they can run at idle priority.
	computingPackages = regexp.MustCompile(`^(internal/harness/(arch|controlsim|sim|sim/mutants)|paxos/model)$`)
	// exclusivePackages are end-to-end packages whose tests need all processors.
	exclusivePackages = regexp.MustCompile(`^test/e2e/sessions$`)
)

// skippedUnderRace are tests that take many seconds under the race detector. They run in one goroutine, or have a
// shorter variant.
const skippedUnderRace = `^Test(ControlPlaneKeepsItsInvariants|SamplesAreBounded|(Documented|Quoted)CommandsAreValid` +
	`|TranslationsHaveTheSameCommands|ProblemsAreNotNamedByLiterals|EveryNameThatNodesSendHasChineseText` +
	`|BinlogEventsAreProposedUnchanged|ChunksOfDifferentSnapshotsAreNotMixed|GroupCommitWaitsOnlyToSaveCPUTime)$`

// slowest lists the directories of the slowest packages and the names of the slowest end-to-end tests. They start
// first and in this order, so that none of them runs alone at the end.
var slowest = []string{
	"internal/proxy",
	"internal/replication/relay/source",
	"internal/mysql/mysqld",
	"internal/migration/importer",
	"internal/mysql/applier",
	"internal/mysql/sqladmin",
	"internal/mysql/account",

	"TestDrill",
	"TestSchedulesMatchStockServer",
	"TestMarkersAreInNoFileOfEncryptedCluster",
	"TestEncryptedClusterIsRestoredAroundRotation",
	"TestClusterSurvivesDisruptiveOperatorsAndClients",
	"TestNothingAcknowledgedIsLost",
	"TestMembershipChangesUnderLoad",
	"TestRollingRestartUnderLoad",
	"TestBackupsAfterRepairAndDamage",
	"TestRestoreReplaysTransactionsWithOriginalServerOptions",
	"TestClientLocksDoNotBlockFailover",
	"TestImportWithOneCommand",
	"TestImportPausesAndResumes",
	"TestUnreplicatedDDLIsRolledBackOnRejoin",
	"TestPreparedXATransactionsSurviveNodeKills",
	"TestConcurrentAlter",
	"TestMembersComputeSameValuesAsStandaloneServer",
	"TestFollowersMatchMaster",
	"TestNoAcknowledgementWithoutQuorum",
	"TestReadsAreLinearizable",
	"TestRehearsalLeavesClusterUnchanged",
}
