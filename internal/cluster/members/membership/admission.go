package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// RetiredKey is the setting that holds the IDs of former members, in ascending order and separated
// by commas. It cannot be set in a configuration file.
const RetiredKey journal.Key[string] = "members.retired"

// idSet is a set of current or former member IDs. An ID is never reused: other members may have
// recorded Paxos promises under that ID, and a new node would not know about them.
type idSet map[paxos.NodeID]bool

func idsOf(ms paxos.Members, s *journal.Settings) idSet {
	used := retired(s)
	for _, m := range ms.List {
		used[m.ID] = true
	}
	return used
}

// retired returns the recorded IDs of former members.
func retired(s *journal.Settings) idSet {
	used := idSet{}
	for text := range strings.SplitSeq(RetiredKey.Get(s), ",") {
		if id, err := strconv.ParseUint(text, 10, 64); err == nil {
			used[paxos.NodeID(id)] = true
		}
	}
	return used
}

// UsedIDs returns the IDs of former members, and the IDs of all nodes whose key is recorded in the
// log.
func UsedIDs(s *journal.Settings) (former, registered []paxos.NodeID) {
	t := trustOf(s)
	return slices.Sorted(maps.Keys(t.former)), slices.Sorted(maps.Keys(t.keys))
}

func (u idSet) text() string {
	var list []string
	for _, id := range slices.Sorted(maps.Keys(u)) {
		list = append(list, fmt.Sprint(id))
	}
	return strings.Join(list, ",")
}

// free returns the first few IDs above the highest used ID, as text for a hint.
func (u idSet) free() string {
	next := paxos.NodeID(1)
	for id := range u {
		next = max(next, id+1)
	}
	return fmt.Sprintf("%d, %d, %d, ...", next, next+1, next+2)
}

func (u idSet) taken(why string) *api.Error {
	return api.Refused(problem.IDTaken, why, "set node.id to an ID that was never used: "+u.free()+"; use --replace to replace an old member")
}

// newcomer describes a node that has passed the admission checks.
type newcomer struct {
	used    idSet
	replace paxos.NodeID // the member that the new node replaces, or 0
	// dead is set if the new node has the same peer address as the member that it replaces. That
	// address now leads to the new node, so the old member is unreachable, and the leader removes
	// it immediately.
	dead bool
}

// Admit returns an error if the node in the request cannot join the cluster. A replacement node may
// reuse the address of the member that it replaces, but only if that member is down. A member that
// failed moments ago still appears alive, so Admit waits briefly to see whether its announcements
// stop.
func (s *Service) Admit(ctx context.Context, req api.AddRequest) error {
	ctx, cancel := context.WithTimeout(ctx, peers.AliveFor+time.Second)
	defer cancel()
	for {
		_, err := s.admit(s.o.Group.Leader().Members, req)
		if named, ok := errors.AsType[*api.Error](err); !ok || named.Name != problem.MemberAlive {
			return err
		}
		if retry.Sleep(ctx, alivePollInterval) != nil {
			return err
		}
	}
}

// alivePollInterval is the interval between checks of a live member whose address a node claims.
const alivePollInterval = 100 * time.Millisecond

func (s *Service) admit(ms paxos.Members, req api.AddRequest) (newcomer, error) {
	settings, _ := s.o.Settings()
	n, err := admit(ms, settings, req)
	if err == nil && n.dead && s.alive(n.replace) {
		return n, api.Unavailable(problem.MemberAlive, fmt.Sprintf("member %d, which is to be replaced, is still running at %s", n.replace, req.Peer),
			"stop it first, or give the new node a different address")
	}
	return n, err
}

func (s *Service) alive(id paxos.NodeID) bool {
	_, ok := s.o.Peers.Alive(id)
	return ok
}

// admit checks a join request against the membership and settings. An existing member may repeat
// its request.
func admit(ms paxos.Members, s *journal.Settings, req api.AddRequest) (newcomer, error) {
	n := newcomer{used: idsOf(ms, s)}
	if api.RoleOf(req.Role) == 0 {
		return n, api.BadRequest("bad_role", fmt.Sprintf("%q is not a role", req.Role), "use voter, witness or learner")
	}
	known, again := ms.Find(req.ID)
	switch {
	case again && known.Addr != req.Peer:
		return n, n.used.taken(fmt.Sprintf("member %d is the machine at %s", req.ID, known.Addr))
	case !again && n.used[req.ID]:
		return n, n.used.taken(fmt.Sprintf("ID %d belonged to a former member", req.ID))
	}
	if req.Replace != "" {
		old, err := replaced(ms, s, req.Replace)
		if err != nil {
			return n, err
		}
		n.replace = old
		if old == req.ID {
			return n, api.BadRequest("bad_replace", "a member cannot replace itself", "set node.id to an ID that was never used: "+n.used.free())
		}
	}
	for _, m := range ms.List {
		switch {
		case m.ID == req.ID || m.Addr != req.Peer:
		case m.ID == n.replace:
			n.dead = true
		default:
			return n, addressTaken(m.ID, req.Peer)
		}
	}
	if !again && len(ms.List) >= paxos.MaxMembers {
		return n, api.Refused(problem.TooManyMembers, fmt.Sprintf("the cluster already has the maximum of %d members", len(ms.List)), "remove a member first")
	}
	return n, nil
}

func addressTaken(id paxos.NodeID, addr string) *api.Error {
	return api.Refused(problem.AddressTaken, fmt.Sprintf("member %d has the address %s", id, addr),
		fmt.Sprintf("use the peer address of the new machine; if member %d is permanently lost, replace it: --replace %d", id, id))
}

// replaced looks up the member to be replaced, by name or ID. It may already have been removed.
func replaced(ms paxos.Members, s *journal.Settings, who string) (paxos.NodeID, error) {
	if id, err := strconv.ParseUint(who, 10, 64); err == nil && retired(s)[paxos.NodeID(id)] {
		return paxos.NodeID(id), nil
	}
	var members []api.MemberStatus
	for _, m := range ms.List {
		members = append(members, api.MemberStatus{ID: m.ID, Name: m.Name, PeerAddr: m.Addr})
	}
	m, err := api.FindMember(members, who)
	return m.ID, err
}

// retire records in the log that the given members have left the cluster, or are about to. From
// then on, their IDs cannot be reused. The cluster secret also counts as compromised, because the
// former members still know it.
func (s *Service) retire(ctx context.Context, gone ...paxos.NodeID) error {
	_, err := s.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		ms, former := s.o.Group.Leader().Members, retired(now)
		known := len(former)
		for _, id := range gone {
			former[id] = true
		}
		// Even if the IDs are already recorded, record the compromised secrets again while one of
		// these members is still in the member list. An earlier removal may have failed after it
		// recorded the ID, and the member may have received a new secret since.
		leaving := slices.ContainsFunc(ms.List, func(m paxos.Member) bool { return slices.Contains(gone, m.ID) })
		if len(former) == known && !leaving {
			return entry.Change{}, nil
		}
		c, err := RetiredKey.Change("", former.text())
		if err == nil {
			err = trustOf(now).markCompromised(now, &c, ms, former, s.o.Keys.acceptedSecrets())
		}
		return c, err
	})
	return err
}
