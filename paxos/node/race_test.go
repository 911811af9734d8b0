//go:build race

package node

// raced reports that the race detector is on, which makes large values slow.
const raced = true
