package identity

import (
	"crypto/x509"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

func credentialsWith(t *testing.T, node paxos.NodeID, terms CertOptions) *Credentials {
	t.Helper()
	c, err := testSecret(t, 'a').CredentialsWith(node, terms)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Two nodes use their initial TLS configurations for two years, and always present certificates
// with at least a third of their lifetime left.
func TestCertificatesAreRenewedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two := testCredentials(t, 'a', 1), testCredentials(t, 'a', 2)
		client, server := one.ClientConfig(2), two.ServerConfig()
		serials := map[string]bool{}
		for range 2 * 365 / 5 {
			cs, ss, cerr, serr := handshake(client, server)
			if cerr != nil || serr != nil {
				t.Fatalf("%v: client %v, server %v", time.Now(), cerr, serr)
			}
			for _, leaf := range []*x509.Certificate{cs.PeerCertificates[0], ss.PeerCertificates[0]} {
				if left := time.Until(leaf.NotAfter); left < CertificateLifetime/3 {
					t.Fatalf("%v: the certificate of %q has only %v left", time.Now(), leaf.Subject.CommonName, left)
				}
			}
			serials[cs.PeerCertificates[0].SerialNumber.String()] = true
			time.Sleep(5 * 24 * time.Hour) // fake time
		}
		if n := len(serials); n < 11 || n > 13 { // about one new certificate every 60 days
			t.Errorf("%d certificates in two years", n)
		}
	})
}

// A certificate is renewed on first use after a long downtime or suspend. It is also renewed if it
// was issued while the node's clock was far ahead.
func TestCertificatesAreRenewedAfterALongPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		skew := 365 * 24 * time.Hour
		one, two := testCredentials(t, 'a', 1), credentialsWith(t, 2, CertOptions{Now: func() time.Time { return time.Now().Add(skew) }})
		skew = 0 // the clock is corrected
		time.Sleep(500 * 24 * time.Hour)
		if _, _, cerr, serr := handshake(one.ClientConfig(2), two.ServerConfig()); cerr != nil || serr != nil {
			t.Errorf("after the pause: client %v, server %v", cerr, serr)
		}
		skew = -500 * 24 * time.Hour
		if left := two.Expires().Sub(time.Now().Add(skew)); left > CertificateLifetime {
			t.Errorf("after the clock was set back the certificate still has %v left", left)
		}
	})
}

// A clock skew of hours is tolerated, even at the end of a short certificate lifetime. A skew of
// months makes the handshake fail, whether the wrong clock is the client's or the server's, and
// whether it is ahead or behind.
func TestHandshakeToleratesClockSkewOfHoursButNotMonths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const life = 24 * time.Hour
		right := credentialsWith(t, 1, CertOptions{Lifetime: life})
		for _, c := range []struct {
			skew time.Duration
			good bool
		}{
			{6 * time.Hour, true}, {-6 * time.Hour, true}, {200 * 24 * time.Hour, false}, {-200 * 24 * time.Hour, false},
		} {
			wrong := credentialsWith(t, 2, CertOptions{Lifetime: life, Now: func() time.Time { return time.Now().Add(c.skew) }})
			for range 30 { // covers the whole lifetime of both certificates
				_, _, cerr, serr := handshake(right.ClientConfig(2), wrong.ServerConfig())
				check(t, c.skew, c.good, cerr)
				_, _, _, serr2 := handshake(wrong.ClientConfig(1), right.ServerConfig())
				if c.good {
					check(t, c.skew, true, errors.Join(serr, serr2))
				}
				time.Sleep(time.Hour)
			}
		}
	})
}

func check(t *testing.T, skew time.Duration, good bool, err error) {
	t.Helper()
	var invalid x509.CertificateInvalidError
	switch {
	case good && err != nil:
		t.Fatalf("clock wrong by %v: %v", skew, err)
	case !good && (!errors.As(err, &invalid) || invalid.Reason != x509.Expired):
		t.Fatalf("clock wrong by %v: %v, want a certificate that is not valid now", skew, err)
	}
}

func TestCertificateLifetimeOutsideLimitsIsRejected(t *testing.T) {
	for _, d := range []time.Duration{-time.Hour, time.Second, MaxCertificateLifetime + 1} {
		if _, err := testSecret(t, 'a').CredentialsWith(1, CertOptions{Lifetime: d}); err == nil {
			t.Errorf("a certificate may live for %v", d)
		}
	}
}
