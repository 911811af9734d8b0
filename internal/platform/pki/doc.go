// Package pki issues and verifies the certificates of the client ports.
//
// Two certificate authorities are derived from the cluster secret, so that they are the same on
// every node without distributing files:
//
//   - The public authority signs the certificates that clients see. Its certificate is the single
//     CA file that verifies every node.
//   - The inner authority signs the certificates that members and their servers present to each
//     other behind the client ports. Such a certificate identifies a member that acts for a client.
//     It repeats the subject and issuer of the client's certificate, so that accounts with REQUIRE
//     X509, SUBJECT or ISSUER work.
//
// A user-supplied certificate replaces the certificate that the public authority would issue.
package pki
