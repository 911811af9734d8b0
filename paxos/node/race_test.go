//go:build race

package node

// raced is true if the race detector is on. The detector slows down tests with large values.
const raced = true
