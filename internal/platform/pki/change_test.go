package pki

import (
	"crypto/tls"
	"testing"
)

// In a secret rotation, each member first accepts the new secret, then uses it, and finally drops
// the old secret. Two members that are at most one of these steps apart can forward clients to each
// other. A client can verify both members with the CA file of either one.
func TestPortsAcceptOldAndNewSecretDuringRotation(t *testing.T) {
	old := Source{derive, "old"}
	fresh := Source{func(l string) []byte { return derive("new " + l) }, "new"}
	ports := func(own Source, second *Source) *Ports {
		return newPorts(t, func(o *Options) {
			o.Derive = own.Derive
			o.Cluster = own.Cluster
			o.Accepted = second
		})
	}
	lived := ports(old, nil) // this node goes through all steps of the rotation
	for _, second := range []*Source{&old, nil} {
		if err := lived.Renew(fresh, second); err != nil {
			t.Fatal(err)
		}
	}
	steps := []*Ports{ports(old, nil), ports(old, &fresh), ports(fresh, &old), lived}
	for i, from := range steps {
		for j, to := range steps {
			near := i-j < 2 && j-i < 2
			cfg, err := from.ToMember(nil)
			if err != nil {
				t.Fatal(err)
			}
			cs, _, err := handshake(t, to, cfg)
			if (err == nil) != near {
				t.Errorf("a member at step %d speaks to one at step %d: %v", i, j, err)
			}
			if c, err := to.Client(cs, true); near && (c != nil || err != nil) {
				t.Errorf("at step %d a client without a certificate of a member at step %d has %v, %v", j, i, c, err)
			}
			_, _, err = handshake(t, to, &tls.Config{RootCAs: poolOf(t, from.Authority()), ServerName: "db1"})
			if both := i == 1 || i == 2; (err == nil) != (near || both) {
				t.Errorf("a client with the file of step %d verifies a node at step %d: %v", i, j, err)
			}
		}
	}
	for _, p := range steps {
		text := p.Authority()
		if !IsAuthority(text) || IsAuthority(append([]byte("x"), text...)) || IsAuthority(append(text[:len(text):len(text)], "x"...)) {
			t.Errorf("IsAuthority does not distinguish the cluster's CA file from others: %s", text)
		}
	}
	if IsAuthority(nil) || IsAuthority(steps[0].inner.pem()) {
		t.Error("another file is taken for the authority's")
	}
}
