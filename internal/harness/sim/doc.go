// Package sim is a deterministic simulation of whole replica groups. It runs them in one goroutine,
// injects faults, and checks their behavior.
//
// It runs production code: package replica on packages paxos and wal, with the log on vfs.Mem,
// which loses unsynced writes at a crash. The environment is simulated: clocks with different
// rates; a network that drops, duplicates, delays, reorders and partitions; disks with sync
// latency; nodes that pause, crash and restart; an operator who transfers leadership and changes
// the membership; and applications that trim the log and transfer snapshots. Disks fill up, failed
// syncs end the process, and one node per schedule suffers bit flips and lost sectors (disk.go).
// One run of the simulation is called a schedule. It derives entirely from one seed, so a failure
// is reproducible.
//
// The checkers (checker.go, log_tracker.go) are separate from the code that drives the simulation.
// They see only what the replicas write, send and report, and the true time of the simulation. At
// each step they verify that:
//
//   - each instance has one value, permanently and on all nodes, and that value was proposed;
//   - a chosen value is on the disks of a majority of the members that decide it;
//   - a proposer is told the value that was chosen at that instance;
//   - each node delivers chosen values in order, and after a restart resumes no earlier than its
//     durable state;
//   - a promise or an acceptance is durable before it is sent, and a durable promise never
//     decreases;
//   - at most one node holds a lease at a time, each by its own clock;
//   - lease reads and reads by index see every write that was acknowledged before them;
//   - the clients' history of list appends and reads is linearizable (history.go, using porcupine);
//   - entries that are repaired from other members are the chosen ones, and a node that may have
//     lost a vote or a promise does not run;
//   - there is no gap between a node's application state and the start of its log;
//   - all of this holds if a disk goes back to a state that the other members know to be outdated;
//     if they cannot know, diverged histories are detected (restore.go);
//   - no member abstains or reports a conflict unless a disk was restored;
//   - after all faults are healed, there is a leader, new proposals are chosen and learned
//     everywhere, and the logs are equal.
//
// Scripted scenarios (scenarios.go) complement the seeds; each provokes one specific failure.
//
// Package internal/consensus/host does not run in the simulation; the nodes imitate its event loop.
// As in that package, each iteration of the loop does a limited amount of work, and lease renewals
// overtake log entries, both in the network and in a node's inbox.
package sim
