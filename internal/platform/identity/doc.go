// Package identity derives the credentials with which nodes authenticate each other from the shared
// cluster secret. It provides mutual TLS configurations, and keys for other purposes.
//
// Every node derives the same certificate authority from the secret (HKDF-SHA256, RFC 5869, then
// Ed25519). Each node issues and renews its own certificates, which contain its node ID and by
// default expire after 90 days. Anyone with the secret, including a removed member, can issue a
// certificate for any node. Each node therefore also has its own private key. Package membership
// uses that key to distinguish a current member from a removed one.
//
// An external certificate authority could replace the derived one, because callers ask this package
// only for TLS configurations and a peer's node ID, never for the secret. The package stores no
// user accounts and opens no connections.
//
// Invariants: the certificate authority's key is never stored, nor returned by Derive; a node needs
// no other node to get a certificate, however long it was offline; a node's key never changes.
package identity
