package mutants

// safeguards lists the mutants above the consensus layer. Each removes one safeguard, and names the
// package test that detects this.
var safeguards = []Mutant{}
