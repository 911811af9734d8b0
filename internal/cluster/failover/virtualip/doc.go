// Package virtualip keeps the cluster's virtual IP address on one member.
//
// The member that has the address, called the holder, needs a lease from a majority of the voters.
// That lease is independent of the leader's lease, so that the address and its client sessions stay
// where they are during a failover. A voter keeps its grant only in memory. After a restart, the
// voter therefore refuses all requests until any earlier grant must have expired.
//
// The safety of the data does not depend on this package: whichever member has the address routes
// its clients to the master.
//
// Invariants:
//
//   - A voter grants the lease to one member at a time.
//   - A member adds or renews the address only immediately after a majority has granted the lease.
//     It gives the address a lifetime in the kernel that is shorter than the lease.
//   - A member does not add the address while another machine answers ARP or neighbor discovery
//     for it. This covers a former holder whose kernel is late in removing the address.
//   - A holder that can serve its clients keeps the address while it is in use.
//   - An impaired holder passes the address on only to a member that serves clients better. A fault
//     that all members share, or that follows the address, does not move it back and forth.
//   - A former holder ends the client sessions that were connected to the address. These sessions
//     would otherwise keep their locks.
package virtualip
