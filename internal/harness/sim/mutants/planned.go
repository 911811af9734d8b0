package mutants

const (
	controlSim     = "internal/harness/controlsim"
	controlSimTest = "TestControlPlaneKeepsItsInvariants"
	spareFile      = "internal/cluster/capacity/spare.go"
)

// planned lists the mutants of planned operations. The simulated control plane must detect most of them.
var planned = []Mutant{
	{
		Name: "half-is-a-majority", Why: "a planned operation may leave only half of the voters",
		File: spareFile, Test: "TestEachOperationBesideEachState",
		Old: "losesQuorum := after.margin() <= 0", New: "losesQuorum := after.margin() < 0",
	},
	{
		Name: "maintenance-counts-for-quorum", Why: "a member in maintenance counts as available",
		File: spareFile, In: controlSim, Test: controlSimTest,
		Old: "case m.Alive && !m.Leaving:\n\t\tt.inService++", New: "case m.Alive:\n\t\tt.inService++",
	},
	{
		Name: "maintenance-during-pause", Why: "the master's maintenance is accepted while nobody can take over",
		File: spareFile, In: controlSim, Test: controlSimTest,
		Old: "case after.lacksLeader && (c.Paused || after.candidates == 0):",
		New: "case c.Paused && change.Absent != 0:\n		return nil\n	case after.lacksLeader && (c.Paused || after.candidates == 0):",
	},
	{
		Name: "switchover-to-maintenance", Why: "a switchover without a target chooses a member in maintenance",
		File: "internal/cluster/failover/control/refresh.go", In: controlSim, Test: controlSimTest,
		Old: "p.Leaving = a.Leaving()", New: "p.Leaving = false",
	},
	{
		Name: "resume-returns-early", Why: "a switchover just after 'phxsql resume' is refused",
		File: "internal/cluster/settings/pause.go", In: controlSim, Test: controlSimTest,
		Old: "if paused != wasPaused {", New: "if paused != wasPaused && false {",
	},
	{
		Name: "operations-overlap", Why: "the leader admits several planned operations at once",
		File: "internal/cluster/members/planned/planned.go", In: controlSim, Test: controlSimTest,
		Old: "make(chan struct{}, 1)", New: "make(chan struct{}, 100)",
	},
	{
		Name: "step-down-before-admission", Why: "the master steps down for a removal that is then refused",
		File: "internal/cluster/members/planned/switchover.go", In: controlSim, Test: controlSimTest,
		Old: "switchoverRequest{For: change}", New: "switchoverRequest{}",
	},
	{
		Name: "stopping-leader-keeps-lease", Why: "a node that is elected while it stops lets its lease expire",
		File: "internal/cluster/failover/decide/decide.go", Test: "TestStoppingLeaderTransfersLeadership",
		Old: "if to := v.best(); to != 0 && v.Lead.Self &&", New: "if to := v.best(); false &&",
	},
}
