//go:build race

package node

// raced is true if the race detector is on, which makes tests with large values slow.
const raced = true
