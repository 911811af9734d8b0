package replicator

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// callTrust is the RPC that asks the leader to change the TLS settings of the import.
var callTrust = peers.Declare[api.FollowTrust, paxos.Instance]("follow_trust").Since(release.V5)

// tlsPreferred is the default TLS mode that release 1.4 has stored. It means today's default. No
// migration can replace it, because migrations of settings need a master.
const tlsPreferred = "preferred"

// security returns the TLS settings for connections to the source.
func (st State) security() api.SourceTLS {
	s := api.SourceTLS{TLS: string(st.TLS), CA: st.CA, Pins: st.Pins}
	if s.TLS == tlsPreferred {
		s.TLS = string(endpoint.TLSPinned)
	}
	return s
}

// security returns the TLS settings of the import, or those that the last cut-over has recorded. The
// result is nil if there are none.
func (n *node) security() *api.SourceTLS {
	now, _ := n.o.Journal.Settings()
	if st, ok := ReadState(now); ok {
		return new(st.security())
	}
	return formerKey.Get(now).Security
}

// login returns the connection parameters for the source's addresses, in the order of State.Addrs.
func (st State) login(password string) login {
	s := st.security()
	return login{Addrs: st.Addrs(), User: st.User, Password: password, TLS: endpoint.TLSMode(s.TLS), CA: s.CA, Pins: s.Pins}
}

// firstPins returns the pins that an import without any must store. The result is empty if none are
// needed. It is also empty for a source cluster of release 1.4, which presents nothing that outlasts
// a restart; the first connection after that cluster's upgrade then pins its CA.
func firstPins(ctx context.Context, st State) (string, error) {
	e := st.login("")
	if !e.NeedsPins() {
		return "", nil
	}
	pins, err := e.Probe(ctx)
	return slices.DeleteFunc(pins, pki.Pin.IsTransient).Encode(), err
}

// pinSource stores the pins of an import that has none. It then returns errStateChanged.
func (f *Replicator) pinSource(ctx context.Context, st State) error {
	pins, err := firstPins(ctx, st)
	if err != nil || pins == "" {
		return err
	}
	err = f.update(ctx, func(now *State) bool {
		same := now.sameSource(st) && now.security() == st.security()
		now.TLS, now.Pins = endpoint.TLSPinned, pins
		return same
	})
	if err != nil {
		return err
	}
	f.o.Logger.Info("certificate of the source pinned", telemetry.KeyAddr, st.Addr())
	return errStateChanged
}

// TrustFollow serves api.TrustFollow.
func (f *Replicator) TrustFollow(ctx context.Context, req api.FollowTrust) (api.FollowStatus, error) {
	if err := callLeader(ctx, f.node, callTrust, req); err != nil {
		return api.FollowStatus{}, err
	}
	return f.FollowStatus(ctx)
}

// onTrust stores other TLS settings, if the leader can log in to the source with them.
func (f *Replicator) onTrust(ctx context.Context, _ paxos.NodeID, req api.FollowTrust) (_ paxos.Instance, err error) {
	st, ok := f.state()
	if !ok {
		return 0, errNotReplicating
	}
	pins := ""
	if len(req.Fingerprints) > 0 {
		if pins, err = namedPins(ctx, st, req.Fingerprints); err != nil {
			return 0, err
		}
	}
	st.TLS, st.CA = endpoint.TLSMode(req.TLS), req.CA
	st.Pins = pins
	if err := f.account.ping(ctx, st); err != nil {
		return 0, sourceRefuses(err)
	}
	return f.change(ctx, func(now *journal.Settings) (entry.Change, error) {
		cur, ok := ReadState(now)
		if !ok || cur.Addr() != st.Addr() {
			return entry.Change{}, errNotReplicating
		}
		cur.TLS, cur.CA = st.TLS, st.CA
		cur.Pins = st.Pins
		return stateKey.Change(req.By, cur)
	})
}

// namedPins returns the pins that the source presents now, and that are either named by a
// fingerprint or already stored. Each fingerprint must be presented.
func namedPins(ctx context.Context, st State, fingerprints []string) (string, error) {
	presented, err := st.login("").Probe(ctx)
	if err != nil {
		return "", sourceRefuses(err)
	}
	kept := slices.DeleteFunc(slices.Clone(presented), func(p pki.Pin) bool { return !strings.Contains(st.Pins, pki.Pins{p}.Encode()) })
	for _, fingerprint := range fingerprints {
		named := slices.DeleteFunc(slices.Clone(presented), func(p pki.Pin) bool { return !strings.EqualFold(p.Fingerprint(), fingerprint) })
		if len(named) == 0 {
			return "", api.Refused("other_certificate", "the source presents "+strings.Join(presented.Describe(), " and ")+", not "+fingerprint,
				"compare that with the output of 'openssl x509 -noout -fingerprint -sha256 -in FILE' on the source")
		}
		kept = append(kept, named...)
	}
	return kept.Encode(), nil
}

func sourceRefuses(err error) error {
	hint := remedy.Of(problem.SourceRefuses, remedy.English)
	if endpoint.HasOtherCA(err) {
		hint = endpoint.OtherCAHint
	}
	return api.Refused(problem.SourceRefuses, err.Error(), hint).Because(err)
}

// trustHint returns the remedy if an error means that the source's TLS is not accepted, or "".
func trustHint(err error) string {
	switch {
	case endpoint.LacksTLS(err):
		return "enable TLS on the source again, or allow plain text: 'phxsql import trust --tls false'"
	case errors.Is(err, pki.ErrOtherCertificate):
		return "if the source's certificate was replaced, run 'phxsql import trust FINGERPRINT', or 'phxsql import trust --tls-ca FILE'"
	}
	return ""
}
