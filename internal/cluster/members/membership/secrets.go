package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// The cluster secret is rotated online. The operator installs the new and the old secret on each
// node, in any order, and later removes the old one. A node presents one secret to its peers, and
// accepts up to two. It passes through the following states, so that it is never disconnected from
// a running node:
//
//	presents old    accepts old
//	presents old    accepts old and new   as soon as it has both
//	presents new    accepts old and new   when all others accept the new one
//	presents new    accepts new           when it has only that, and all others present it

const (
	// secretPollInterval is the interval at which a node reads its secret files and takes the next
	// step of a secret rotation.
	secretPollInterval = time.Second
	// rotationPeerTimeout is how long a member can be unresponsive before the rotation stops
	// waiting for it.
	rotationPeerTimeout = 30 * time.Second
)

// fingerprints identifies the cluster secrets that a node uses: the secret with which it
// authenticates to its peers (presented), and optionally a second secret that it also accepts from
// them.
type fingerprints struct{ presented, secondary string }

func fingerprintsOf(s *identity.Secret) fingerprints {
	n := fingerprints{presented: s.Fingerprint()}
	if second := s.Second(); second != nil && second.Fingerprint() != n.presented {
		n.secondary = second.Fingerprint()
	}
	return n
}

func (n fingerprints) list() []string {
	if n.secondary == "" {
		return []string{n.presented}
	}
	return []string{n.presented, n.secondary}
}

// errOtherSecret means that the secret files contain none of the secrets that the node uses.
var errOtherSecret = &api.Error{Problem: api.Problem{Name: problem.OtherSecret, Reason: "the secret file differs from the secret that this node uses"}}

// nextRotationStep returns the secrets that the node should use next. The parameter "now" holds the
// secrets that the node uses at present. The parameter "files" holds the secrets in its secret
// files, which are the goal of the rotation. If the node must wait for another member,
// nextRotationStep returns an error that gives the reason.
//
// The parameter others lists the secrets of each running member, starting with the secret that the
// member presents.
func nextRotationStep(now, files fingerprints, others map[paxos.NodeID][]string) (fingerprints, error) {
	all := func(what string, good func(list []string) bool) error {
		for id, list := range others {
			if len(list) == 0 || !good(list) {
				return &api.Error{Problem: api.Problem{Name: problem.SecretChanges, Reason: fmt.Sprintf("this node is waiting until node %d %s", id, what)}}
			}
		}
		return nil
	}
	// The secondary secret can be dropped only when no other node presents it. A node that still
	// presented the secret would be locked out.
	drop := func() error {
		if now.secondary == "" {
			return nil
		}
		return all("no longer presents the other secret", func(list []string) bool { return list[0] != now.secondary })
	}
	switch {
	case files == now:
		return now, nil
	case files.presented == now.presented:
		return files, drop()
	case files.presented == now.secondary:
		return fingerprints{now.secondary, now.presented}, all("accepts the new secret", func(list []string) bool {
			return slices.Contains(list, now.secondary)
		})
	case files.secondary == now.presented:
		return fingerprints{now.presented, files.presented}, drop()
	}
	return now, errOtherSecret
}

// FollowSecret rotates the node's secrets, step by step, to the secrets in its files. It invokes
// the callback after each step, and runs until ctx ends.
func (k *Keys) FollowSecret(ctx context.Context, changed func()) {
	var seen fingerprints
	for range retry.Every(ctx, secretPollInterval) {
		files, err := identity.LoadSecret(k.o.SecretFile)
		if err != nil {
			continue // the operator may be replacing the files; the configuration check also reports this error
		}
		found := fingerprintsOf(files)
		if found != seen { // wait one more poll, because only one of the two files may have been replaced so far
			seen = found
			continue
		}
		now := fingerprintsOf(k.o.Secret)
		to, err := nextRotationStep(now, found, k.others())
		if k.o.Group.Leader().Members.Blank() {
			to, err = found, nil // switch at once, because the node is not in a cluster yet
		}
		k.setProblem(err)
		if err != nil || to == now {
			continue
		}
		k.switchSecrets(to, files)
		k.store()
		k.o.Logger.Info("cluster secret rotation in progress", telemetry.KeyFrom, fmt.Sprint(now.list()), telemetry.KeyTo, fmt.Sprint(to.list()))
		changed()
	}
}

// RestoreActiveSecret makes a node that was restarted during a rotation present the same secret as
// before the restart, because other nodes may not accept the new secret yet.
func RestoreActiveSecret(dir string, s *identity.Secret) error {
	f, err := readTrust(dir)
	if second := s.Second(); err == nil && second != nil && second.Fingerprint() == f.Presented {
		first := &identity.Secret{}
		first.Replace(s, nil)
		s.Replace(second, first)
	}
	return err
}

// others returns the secrets that the other members use. It omits members that have been down for a
// long time. The rotation need not wait for those members, because they load their current secret
// files when they start.
func (k *Keys) others() map[paxos.NodeID][]string {
	by := map[paxos.NodeID][]string{}
	for _, m := range k.o.Group.Leader().Members.List {
		if a, age, ok := k.o.Peers.Get(m.ID, time.Now()); m.ID != k.o.Self && ok && age < rotationPeerTimeout {
			by[m.ID] = a.Member.Secrets
		}
	}
	return by
}

// switchSecrets activates the secrets with the given fingerprints.
func (k *Keys) switchSecrets(to fingerprints, files *identity.Secret) {
	by := map[string]*identity.Secret{}
	for _, s := range []*identity.Secret{k.o.Secret, files} {
		by[s.Fingerprint()] = s
		if second := s.Second(); second != nil {
			by[second.Fingerprint()] = second
		}
	}
	k.o.Secret.Replace(by[to.presented], by[to.secondary])
}

func (k *Keys) setProblem(err error) {
	var p api.Problem
	if e, ok := err.(*api.Error); ok { //nolint:errorlint // nextRotationStep returns nothing else
		p = e.Problem
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.change = p
}

// Problem reports why the secret rotation is blocked. It returns false if the rotation is not
// blocked.
func (k *Keys) Problem() (api.Problem, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.change, k.change.Name != ""
}
