package api

import "github.com/phxsql/phxsql/internal/platform/rowdata"

// RehearsalReport compares the behavior of the clients' statements on two servers: the baseline, which runs the
// current MySQL build, and the candidate. A statement is a fingerprint in one default database.
type RehearsalReport struct {
	Verdict RehearsalVerdict `json:"verdict"`
	// Open has the reasons why the rehearsal cannot pass even without differences.
	Open []string `json:"open,omitempty"`
	// BaselineVersion and CandidateVersion are empty before the first round.
	BaselineVersion  string `json:"baseline_version,omitempty"`
	CandidateVersion string `json:"candidate_version,omitempty"`
	// Variables lists the global variables that differ and affect applications. They do not change the verdict.
	Variables []RehearsalVariable `json:"variables,omitempty"`
	// Total counts all traffic that was seen, and Different the part of it that has a difference.
	Total     RehearsalCount `json:"total"`
	Different RehearsalCount `json:"different"`
	// Coverage divides Total by the depth of the check, and by the reason why it was not deeper.
	Coverage []RehearsalCoverage `json:"coverage,omitempty"`
	// Statements begins with the statements that have a difference. Omitted counts those that did not fit.
	Statements []RehearsedStatement `json:"statements,omitempty"`
	Omitted    int                  `json:"omitted,omitempty"`
}

// RehearsalVariable is a system variable, or a flag of optimizer_switch. A server that lacks it has the value "(absent)".
type RehearsalVariable struct {
	Name      string `json:"name"`
	Baseline  string `json:"baseline"`
	Candidate string `json:"candidate"`
}

// RehearsalGap is something that was left unchecked for executions of a statement. It has no values.
type RehearsalGap struct {
	What RehearsalAspect `json:"what"`
	Why  string          `json:"why"`
	// Open is set if the gap keeps the rehearsal from passing.
	Open bool `json:"open,omitempty"`
}

// RehearsalAspect is a part of a statement's behavior.
type RehearsalAspect string

// The aspects, from the largest to the smallest.
const (
	AspectAll       RehearsalAspect = "everything"
	AspectExecution RehearsalAspect = "execution"
	AspectResults   RehearsalAspect = "results"
	AspectEffects   RehearsalAspect = "effects" // storing values, triggers and locks
	AspectValues    RehearsalAspect = "values"  // other literals or parameters than those of the samples
)

// RehearsalVerdict is the outcome of a rehearsal.
type RehearsalVerdict string

// The verdicts.
const (
	// RehearsalPassed means that no statement has a difference, and that each was compared, or is listed with its gaps.
	RehearsalPassed RehearsalVerdict = "passed"
	// RehearsalDiffers means that a statement has a difference.
	RehearsalDiffers RehearsalVerdict = "differs"
	// RehearsalInconclusive means that too much was left unchecked; see RehearsalReport.Open.
	RehearsalInconclusive RehearsalVerdict = "inconclusive"
)

// RehearsalCount is an amount of traffic.
type RehearsalCount struct {
	Statements int    `json:"statements"`
	Executions uint64 `json:"executions"`
}

// RehearsalDepth says how thoroughly a statement was checked.
type RehearsalDepth string

// The depths, from the most to the least thorough.
const (
	DepthCompared  RehearsalDepth = "compared"  // run on both servers, a write as a SELECT, and the results were compared
	DepthRun       RehearsalDepth = "run"       // errors, warnings, plans and times were compared, but not the results
	DepthExplained RehearsalDepth = "explained" // prepared, and the plans were compared
	DepthPrepared  RehearsalDepth = "prepared"  // only the syntax and the names were checked
	DepthUnchecked RehearsalDepth = "unchecked"
)

// RehearsalCoverage is the traffic that was checked to one depth for one reason.
type RehearsalCoverage struct {
	Depth  RehearsalDepth `json:"depth"`
	Reason string         `json:"reason,omitempty"`
	RehearsalCount
}

// RehearsedStatement is the outcome for one statement.
type RehearsedStatement struct {
	Digest string `json:"digest"`
	Schema string `json:"schema,omitempty"`
	// Text is the fingerprint, which has no values.
	Text       string         `json:"text"`
	Executions uint64         `json:"executions"`
	Depth      RehearsalDepth `json:"depth"`
	// Reason says why the check was not deeper.
	Reason string `json:"reason,omitempty"`
	// Gaps lists what was left unchecked in any execution. Depth is that of the most thorough check.
	Gaps []RehearsalGap `json:"gaps,omitempty"`
	// Undetermined is set if results have differed in a way that the statement allows on any server.
	Undetermined bool `json:"undetermined,omitempty"`
	// Samples is the number of executions that were checked.
	Samples int `json:"samples"`
	// BaselineSeconds and CandidateSeconds are the means of each sample's shortest time, and TimeRatio is the
	// candidate's time divided by the baseline's. They are omitted for a statement that was not run.
	BaselineSeconds  float64               `json:"baseline_seconds,omitempty"`
	CandidateSeconds float64               `json:"candidate_seconds,omitempty"`
	TimeRatio        float64               `json:"time_ratio,omitempty"`
	Differences      []RehearsalDifference `json:"differences,omitempty"`
	// OtherPlan describes a plan of the candidate that has changed but has lost no index. It does not affect the
	// verdict.
	OtherPlan *RehearsalDifference `json:"other_plan,omitempty"`
}

// RehearsalDifferenceKind is what differs between the two servers.
type RehearsalDifferenceKind string

// The kinds of differences.
const (
	DiffersInError   RehearsalDifferenceKind = "error"
	DiffersInResult  RehearsalDifferenceKind = "result"
	DiffersInPlan    RehearsalDifferenceKind = "plan"
	DiffersInTime    RehearsalDifferenceKind = "time"
	DiffersInWarning RehearsalDifferenceKind = "warning"
	// DiffersByDefect is for a statement that was not run, and in which the table of defects has found a known change.
	DiffersByDefect RehearsalDifferenceKind = "defect"
)

// RehearsalDifference is one way in which a statement behaves differently on the candidate.
type RehearsalDifference struct {
	Kind RehearsalDifferenceKind `json:"kind"`
	// Summary has no values.
	Summary string `json:"summary"`
	// Baseline and Candidate show what each server has returned: a row, a message or a plan.
	Baseline  rowdata.Value `json:"baseline,omitempty"`
	Candidate rowdata.Value `json:"candidate,omitempty"`
	// User is the account name of the client that sent the sample.
	User string `json:"user,omitempty"`
	// Sample is a script for the mysql client that reproduces the difference.
	Sample rowdata.Value `json:"sample,omitempty"`
}
