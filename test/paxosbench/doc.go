// Command paxosbench benchmarks package paxos/node against other consensus libraries, with the same
// method and in the same run.
//
//	go run .                        the whole table, see -limit
//	go run . -systems ours,etcd-raft -sizes 1024 -proposers 1,64 -time 5s
//
// A cell is a combination of system, number of groups, value size and number of proposers. Each
// system runs as three processes on the loopback interface, each replica in its own directory, with
// fsync on. Proposers run in the leader's process. Each proposer waits for its value to commit
// before it proposes the next, and chooses a random group for each value. A value is counted when
// it has been committed and applied on the leader. The systems alternate within each repetition, so
// that noise affects all of them; the table shows medians. CPU is the user and system time of all
// three processes during the measured interval; memory is the peak of the largest process.
//
// The benchmark also measures three disk baselines, which it calls floors. In the first, one thread
// appends to a file and syncs it. In the second, one thread overwrites a file and syncs it. In the
// third, three threads overwrite and sync at once, and the measurement ends when two are done. The
// third baseline models a commit in a cluster whose nodes share a disk.
//
// A run always terminates: each step has a timeout, and -limit ends the whole run and reports the
// results so far.
//
// This is a separate module so that the main module does not depend on the other libraries.
package main
