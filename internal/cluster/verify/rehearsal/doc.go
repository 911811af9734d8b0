// Package rehearsal finds out how the clients' statements would behave on another MySQL build.
//
// The proxies keep samples of the statements. One member, the host, collects them and runs them in rounds on two
// servers: the baseline, which has the current build, and the candidate. During a round, both servers show the
// same data in read-only snapshots. Clients never use the candidate, and never wait for it.
//
// Only reads are executed. Any other statement is prepared, and at most explained as a SELECT. A statement that
// was not checked is never reported as equal. See docs/internals/rehearsal-checks.md.
package rehearsal
