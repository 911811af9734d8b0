// Package peers implements the communication between nodes other than consensus: announcements,
// about once per second, and remote calls.
//
// It makes no decisions. Its users determine who is a member and what a call does.
//
// Invariants:
//
//   - An announcement never replaces a later announcement from the same process.
//   - A refusal reaches the caller with its name, hint and status.
//   - A call that gets no response has an unknown outcome, and is never reported as executed or as
//     not executed.
package peers
