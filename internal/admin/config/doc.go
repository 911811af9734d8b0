// Package config reads a node's configuration: one nested TOML file, in which durations and sizes
// have units.
//
// It does not apply settings. Parse is a pure function of the file's contents, and checks such as
// Config.CheckMachine only inspect the machine. The only file that the package writes records which
// MySQL series the node may run; see Config.RecordSeries.
//
// Invariants:
//   - An unknown key is an error, which suggests the key that was probably meant.
//   - All errors in a file are reported at once, each with its key.
//   - The commented sample (Sample) parses to Default, as a test verifies.
package config
