// Package node runs replicated state machines: the protocol of package paxos on a real log, real
// sockets and a real clock. Its API follows Node and StateMachine of PhxPaxos.
//
// A Node is one process of a cluster. It runs one or more groups. Each group is an independent log
// of values on which a majority of its members agrees, and a state machine to which the values are
// applied in order. All groups of a node share one log on disk, including its syncs, and one
// connection to each peer.
//
// # How to use it
//
// Write a StateMachine, open a Node on each machine with the same Cluster and Members, wait for a
// leader with WaitLeader, and call Propose there. The samples echo, election and kv in this
// repository are complete programs.
//
// # What it guarantees
//
//   - Each instance has one value, forever and on all members, even if nodes crash or pause, and
//     even if messages are lost, duplicated or reordered.
//   - When Propose returns without error, a majority has the value on disk (fdatasync), and this
//     node has applied the value.
//   - While a Node is open, Apply is called once for each value, in the order of instances, starting
//     after StateMachine.Applied. After a restart, the new value of Applied decides what is applied
//     again.
//   - While LeaseValid is true, no other member can get a value chosen. After Barrier, reading the
//     local state machine is linearizable.
//   - Members refuse a node whose disk was replaced, because that node has lost its promises. Remove
//     the node, and add it again under another ID.
//
// # Membership changes
//
// AddMember, RemoveMember and ReplaceMember change the members of a group, one change at a time, on
// the leader. Add a new node as a Learner. When Behind shows that it has caught up, make it a voter
// or let it replace another member. A leader that is removed transfers leadership first. A change
// that would leave no majority of the voters up is refused with ErrNoMajority; the methods named
// ...EvenIfNoMajorityIsLeft skip that check.
//
// SetLease changes the lease duration while the group runs.
//
// # What it assumes
//
//   - Machines may crash, but there are no Byzantine faults.
//   - fdatasync makes data durable. If it fails, the Node stops permanently (Options.Failed), because a
//     second attempt may succeed without having written the data.
//   - The rates of the clocks differ by at most Options.ClockError; the time they show does not
//     matter. If this is violated, LeaseValid, Barrier and ReadBarrier are wrong, but members still
//     agree on the values.
//   - All peers hold the cluster's credentials. Options.Insecure is for tests, benchmarks and trusted
//     networks.
//
// # Its limits
//
//   - A value has at most MaxValue bytes; ErrTooLarge rejects larger ones. Apply gets the whole
//     value, so each member needs memory for the largest one.
//   - After ErrUnknown the caller cannot find out whether a value was chosen. Values that must not be
//     applied twice need a unique id that the state machine remembers.
//   - Log entries are kept until all members have them, so the log grows while a member is down. If
//     the state machine is a Snapshotter, Group.Retain can limit that growth.
//   - Only the leader accepts proposals. Other members fail with ErrNotLeader, and Leader returns
//     the node to retry on.
package node
