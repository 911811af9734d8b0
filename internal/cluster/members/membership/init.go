package membership

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// errStopped is returned to callers while the node is shutting down.
var errStopped = errors.New("this node is stopping")

// The RPCs that set up a cluster. They go to new nodes, except for the RPC that creates the first
// account, which goes to the master.
var (
	callJoin       = peers.Declare[joinRequest, joinAnswer]("join")           // prepare to become a member
	callCreateUser = peers.Declare[userRequest, peers.Nothing]("create_user") // to the master
	// callSetDefaults replaces callCreateUser for a cluster without a first account.
	callSetDefaults = peers.Declare[peers.Nothing, peers.Nothing]("set_defaults")
)

type joinRequest struct {
	Members []api.InitMember `json:"members"`
	// Cluster, Role and Replace are set when the node is invited to an existing cluster.
	Cluster string       `json:"cluster,omitempty"`
	Role    string       `json:"role,omitempty"`
	Replace paxos.NodeID `json:"replace,omitempty"`
}

type joinAnswer struct {
	Name    string             `json:"name"`
	Log     string             `json:"log"`
	Cluster string             `json:"cluster"` // set if the node already belongs to a cluster
	Engine  string             `json:"engine"`
	State   string             `json:"state"`
	Key     identity.PublicKey `json:"key,omitempty"`
	// Encrypted is set if the node has keys for encryption at rest.
	Encrypted bool `json:"encrypted,omitempty"`
}

type userRequest struct {
	Name     string `json:"name"`
	Password string `json:"password"`
}

// joinTimeout is the timeout for a node's response to a join request.
const joinTimeout = 10 * time.Second

// Init creates a cluster from blank nodes. It contacts every node first, and writes nothing unless
// all are running, blank and ready.
func (s *Service) Init(ctx context.Context, req api.InitRequest) (api.InitResult, error) {
	if !s.initializing.TryLock() {
		return api.InitResult{}, api.Refused("busy", "another init is in progress", "wait until it has finished")
	}
	defer s.initializing.Unlock()
	members := slices.Clone(req.Members)
	slices.SortFunc(members, func(x, y api.InitMember) int { return cmp.Compare(x.ID, y.ID) })
	if ms := s.o.Group.Leader().Members; !ms.Blank() {
		return s.resumeInit(ctx, ms, members, req)
	}
	ms, err := s.create(ctx, members)
	if err != nil {
		return api.InitResult{}, err
	}
	for i := range members {
		members[i].Name = ms.List[i].Name
	}
	return s.finishInit(ctx, ms, members, req)
}

// CreateAlone makes this blank node the only member of a new cluster.
func (s *Service) CreateAlone(ctx context.Context) error {
	s.initializing.Lock()
	defer s.initializing.Unlock()
	_, err := s.create(ctx, []api.InitMember{{ID: s.o.Self, Peer: s.o.Peer}})
	return err
}

// create writes the first membership.
func (s *Service) create(ctx context.Context, members []api.InitMember) (paxos.Members, error) {
	if err := s.checkInit(members); err != nil {
		return paxos.Members{}, err
	}
	list, err := s.gather(ctx, members)
	if err != nil {
		return paxos.Members{}, err
	}
	ms := paxos.Members{Cluster: newClusterID(), List: list}
	if err := s.o.Group.Bootstrap(ctx, ms); err != nil {
		return ms, fmt.Errorf("write the membership: %w", err)
	}
	s.o.Logger.Info("cluster created", telemetry.KeyCluster, ms.Cluster, telemetry.KeyCount, len(list))
	return ms, nil
}

func (s *Service) finishInit(ctx context.Context, ms paxos.Members, members []api.InitMember, req api.InitRequest) (api.InitResult, error) {
	res := api.InitResult{Cluster: ms.Cluster, Members: members, User: req.User}
	if err := s.waitMaster(ctx); err != nil {
		return res, err
	}
	return s.firstUser(ctx, req, res)
}

// resumeInit completes a 'phxsql init' that was interrupted after it had written the member list.
// The remaining step is to create the first client account, without which the cluster is unusable.
// The request must list the same members as the interrupted command. The master rejects the request
// if any client account exists.
func (s *Service) resumeInit(ctx context.Context, ms paxos.Members, members []api.InitMember, req api.InitRequest) (api.InitResult, error) {
	same := req.User != "" && len(members) == len(ms.List)
	for i := 0; same && i < len(members); i++ {
		m, ok := ms.Find(members[i].ID)
		same = ok && m.Addr == members[i].Peer
		members[i].Name = m.Name
	}
	if !same {
		return api.InitResult{}, notBlank(ms.Cluster)
	}
	if s.o.Peers.Master() == 0 {
		for _, m := range members { // a node that has restarted before it learned the membership has forgotten its peers
			_, _ = s.askToJoin(ctx, m, members) // the others refuse; finishInit reports a missing master
		}
	}
	return s.finishInit(ctx, ms, members, req)
}

func notBlank(cluster string) *api.Error {
	return api.Refused("not_blank", "this node belongs to cluster "+cluster+" already",
		"init is only for new clusters; 'phxsql status' shows this one, and 'phxsql account reset NAME' resets the password of an account")
}

// newClusterID generates a random cluster ID.
func newClusterID() string { return rand.Text()[:16] }

func (s *Service) checkInit(members []api.InitMember) error {
	self := slices.IndexFunc(members, func(m api.InitMember) bool { return m.ID == s.o.Self })
	if self < 0 {
		return api.BadRequest("self_missing", fmt.Sprintf("this node (ID %d) is not among the members", s.o.Self),
			"add it to the list, or run the command on one of the members")
	}
	if !s.o.Node.State().Empty {
		return api.Refused("not_empty", "this node's server already contains transactions",
			"init requires empty nodes; remove the data directory if its data is not needed")
	}
	return nil
}

// gather connects to all members, and asks each for the identity of its log.
func (s *Service) gather(ctx context.Context, members []api.InitMember) ([]paxos.Member, error) {
	if err := s.o.Transport.SetPeers(transportPeers(members)); err != nil {
		return nil, err
	}
	var list []paxos.Member
	for _, m := range members {
		ans, err := s.askToJoin(ctx, m, members)
		if err != nil {
			return nil, err
		}
		name := cmp.Or(m.Name, ans.Name)
		list = append(list, paxos.Member{ID: m.ID, Role: paxos.Voter, Log: ans.Log, Addr: m.Peer, Name: name})
	}
	return list, nil
}

// rejectionPollInterval is the interval between checks for a rejected connection to a new node.
const rejectionPollInterval = 50 * time.Millisecond

// callNew sends a join request to a new node. It fails early if the connection is rejected because
// of a wrong cluster secret or an expired certificate.
func (s *Service) callNew(ctx context.Context, id paxos.NodeID, req joinRequest, ans *joinAnswer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began := time.Now()
	final := []string{problem.WrongSecret, problem.CertificateExpired, problem.WrongRelease}
	go func() {
		for range retry.Every(ctx, rejectionPollInterval) {
			for _, p := range s.o.Transport.Status().Peers {
				if p.ID == id && !p.Connected && p.LastErrorAt.After(began) && slices.Contains(final, p.Reason) {
					cancel()
				}
			}
		}
	}()
	return callJoin.Call(ctx, s.o.Peers, id, req, ans)
}

// unreachable returns the error for a new node that has not responded to a join request.
func unreachable(id paxos.NodeID, addr string, cause error, hint string) error {
	reason := fmt.Sprintf("node %d at %s does not respond: %s", id, addr, api.OneLine(cause.Error()))
	return api.Unavailable(problem.MemberUnreachable, reason, hint).Because(cause)
}

func (s *Service) askToJoin(ctx context.Context, m api.InitMember, members []api.InitMember) (joinAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	var ans joinAnswer
	if err := s.callNew(ctx, m.ID, joinRequest{Members: members}, &ans); err != nil {
		return ans, unreachable(m.ID, m.Peer, err, "start it with 'phxsql server' and the same secret file, and check its peer address")
	}
	if ans.Cluster != "" {
		return ans, api.Refused("member_not_blank", fmt.Sprintf("node %d already belongs to cluster %s", m.ID, ans.Cluster),
			"init is only for new clusters; give that node an empty data directory if its data is not needed")
	}
	return ans, cmp.Or(s.admitStorage(m.ID, ans), s.o.AdmitEngine(ans.Engine))
}

// admitStorage refuses a node that would store in plain text what this node encrypts.
func (s *Service) admitStorage(id paxos.NodeID, ans joinAnswer) error {
	if !s.o.Encrypted || ans.Encrypted {
		return nil
	}
	return api.Refused("encryption_off", fmt.Sprintf("the cluster is encrypted at rest, but node %d has no encryption.key_dir", id),
		"set it in that node's configuration, and start the node again")
}

// onJoin runs on a node that is asked to become a member of a cluster. If the node belongs to no
// cluster yet, it connects to its future peers.
func (s *Service) onJoin(_ context.Context, _ paxos.NodeID, req joinRequest) (joinAnswer, error) {
	n := s.o.Node.State()
	ans := joinAnswer{
		Name: s.o.Name, Log: s.o.Roster.o.Log, Cluster: s.o.Group.Leader().Members.Cluster,
		Engine: s.o.Engine(), State: string(n.State), Key: s.o.Keys.o.Key.Public(), Encrypted: s.o.Encrypted,
	}
	if ans.Cluster != "" {
		return ans, nil
	}
	if req.Cluster != "" {
		return ans, s.accept(req, n)
	}
	if !n.Empty {
		return ans, api.Refused("not_empty", fmt.Sprintf("the server of node %d already contains transactions", s.o.Self),
			"init requires empty nodes; remove its data directory if its data is not needed")
	}
	return ans, s.o.Transport.SetPeers(transportPeers(req.Members))
}

// accept accepts an invitation to an existing cluster.
func (s *Service) accept(req joinRequest, n State) error {
	w, asked := s.o.PendingJoin.Get()
	if !asked && !n.Empty {
		return api.Refused("not_empty", fmt.Sprintf("the server of node %d already contains transactions", s.o.Self),
			"a new member must be empty; remove its data directory if its data is not needed")
	}
	if w.Cluster != "" && w.Cluster != req.Cluster {
		return api.Refused(problem.OtherCluster, fmt.Sprintf("node %d is joining cluster %s", s.o.Self, w.Cluster),
			"remove its data directory if its data is not needed")
	}
	w.Cluster = req.Cluster
	w.Members = req.Members
	w.Role = req.Role
	w.Replace = req.Replace
	if err := s.o.PendingJoin.put(w); err != nil {
		return err
	}
	if api.RoleOf(w.Role) != paxos.Witness {
		s.o.Node.MarkUnverified()
	}
	s.o.Roster.connect()
	return nil
}

func transportPeers(members []api.InitMember) []transport.Peer {
	var ps []transport.Peer
	for _, m := range members {
		ps = append(ps, transport.Peer{ID: m.ID, Addr: m.Peer})
	}
	return ps
}

// waitMaster waits until some member is the master and admits clients.
func (s *Service) waitMaster(ctx context.Context) error {
	t := time.NewTicker(20 * time.Millisecond)
	defer t.Stop()
	for s.o.Peers.Master() == 0 {
		select {
		case <-t.C:
		case <-ctx.Done():
			return api.Unavailable("no_master_yet", "the cluster was created, but it has no master yet", "see the problems in 'phxsql status'")
		case <-s.o.Stopped:
			return errStopped
		}
	}
	return nil
}

// firstUser creates the first client account on the master. Replication carries the account to the
// other members.
func (s *Service) firstUser(ctx context.Context, req api.InitRequest, res api.InitResult) (api.InitResult, error) {
	if req.User == "" {
		return res, s.setDefaults(ctx)
	}
	password := req.Password
	if password == "" {
		password = rand.Text()
		res.Password = password
	}
	if err := callCreateUser.Call(ctx, s.o.Peers, s.o.Peers.Master(), userRequest{req.User, password}, nil); err != nil {
		if _, ok := errors.AsType[*api.Error](err); ok {
			return res, err
		}
		return res, fmt.Errorf("create account %s (the cluster was created; init can be repeated): %w", req.User, err)
	}
	return res, nil
}

func (s *Service) setDefaults(ctx context.Context) error {
	return callSetDefaults.Call(ctx, s.o.Peers, s.o.Peers.Master(), peers.Nothing{}, nil)
}

func (s *Service) onSetDefaults(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (peers.Nothing, error) {
	return peers.Nothing{}, s.o.Node.SetDefaults(ctx)
}

// onCreateUser creates the first client account. It runs on the master.
func (s *Service) onCreateUser(ctx context.Context, _ paxos.NodeID, req userRequest) (peers.Nothing, error) {
	if s.o.Node.State().State != api.StateMaster {
		return peers.Nothing{}, peers.NotMaster()
	}
	switch has, err := s.o.Node.HasClients(ctx); {
	case err != nil:
		return peers.Nothing{}, err
	case has:
		return peers.Nothing{}, notBlank(s.o.Group.Leader().Members.Cluster)
	}
	return peers.Nothing{}, s.o.Node.CreateUser(ctx, req.Name, req.Password)
}
