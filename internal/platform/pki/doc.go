// Package pki makes and judges the certificates of the client ports.
//
// Two authorities are computed from the cluster's secret, so that they are the same on
// every node without anybody having to carry files:
//
//   - The public one signs what clients see. Its certificate is the one CA file that
//     verifies every node.
//   - The inner one signs what members and their servers show each other behind the
//     client ports. Who shows its signature is a member, and speaks for a client: the
//     subject and the issuer of the client's own certificate are repeated in it, so that
//     accounts that are bound to a certificate (REQUIRE X509, SUBJECT, ISSUER) work.
//
// A user's own certificate takes the place of the public authority's.
package pki
