// Package agent is the composition root: it builds the components of a node from its configuration,
// connects them, and uses them to serve the admin API.
//
// It is the only package that knows all components, and none of them imports it. Each component
// declares the interfaces that it needs; the small types here that embed *Agent implement them.
//
// File build.go creates the components, and lifecycle.go defines the order in which they start and
// stop. The components' goroutines end when Run returns, unless a stalled disk blocks them. The
// mysqld process exits before the replicated log is closed, and is killed if the agent's process
// dies for any reason.
package agent
