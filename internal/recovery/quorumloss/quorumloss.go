// Package quorumloss recovers from a permanent loss of quorum by turning a surviving member into a
// single-member cluster. It reports what the member has and what may be lost, and then updates the
// member's log. The node must be stopped.
//
// Invariant: no value that the member has accepted is discarded. See replica.Refound.
package quorumloss

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/membership"
	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// dataGroup is the group of the one log that a node replicates.
const dataGroup wal.Group = 1

// ErrNoCluster refuses a log that has no membership.
var ErrNoCluster = errors.New("belongs to no cluster")

// Report is what a member has.
type Report struct {
	Self    paxos.NodeID  `json:"self"`
	Members paxos.Members `json:"members"`
	// Changes are memberships that were under way. The others may have made them valid.
	Changes []paxos.Members `json:"changes,omitempty"`
	// Last is the end of the member's log, and Ballot that under which it was accepted. Of two
	// members the one with the higher ballot has more; with the same one, the longer log.
	Last   paxos.Instance `json:"last"`
	Ballot paxos.Ballot   `json:"ballot"`
	// GTID and At are of the last transaction in the log, At by the master's clock.
	GTID string    `json:"gtid,omitempty"`
	At   time.Time `json:"at,omitzero"`
	// Damaged is how many records of the log cannot be read.
	Damaged int     `json:"damaged,omitempty"`
	Others  []Other `json:"others"`
}

// Survivor is the log of a node that is stopped.
type Survivor struct {
	Report
	cfg config.Config
	log *wal.Log
}

// Open takes the log of a node and looks into it. It changes nothing.
func Open(cfg config.Config) (*Survivor, error) {
	if cfg.Running() {
		return nil, hint.Add(fmt.Errorf("node %d is running", cfg.Node.ID), "stop it first: systemctl stop phxsql")
	}
	if !datadir.HasLog(cfg.Node.DataDir) {
		return nil, hint.Add(fmt.Errorf("%s does not contain a node's log", cfg.Node.DataDir), "specify the configuration of a member whose data directory is intact")
	}
	log, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: datadir.LogDir(cfg.Node.DataDir), Salvage: true})
	if errors.Is(err, wal.ErrInUse) {
		return nil, hint.Add(fmt.Errorf("node %d is running", cfg.Node.ID), "stop it first: systemctl stop phxsql")
	}
	if err != nil {
		return nil, err
	}
	s := &Survivor{cfg: cfg, log: log}
	if err := s.look(); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return s, nil
}

// Close gives the log back.
func (s *Survivor) Close() error { return s.log.Close() }

func (s *Survivor) look() error {
	st, err := replica.Recover(s.log, dataGroup)
	if err != nil {
		return err
	}
	if st.Members.Blank() {
		return fmt.Errorf("node %d %w", s.cfg.Node.ID, ErrNoCluster)
	}
	s.Self, s.Members, s.Damaged = s.cfg.Node.ID, st.Members, len(s.log.Damages())
	for _, e := range st.Entries {
		if e.Kind != paxos.Membership {
			continue
		}
		ms, err := paxos.DecodeMembers(e.Data)
		if err != nil {
			return fmt.Errorf("read instance %d: %w", e.Instance, err)
		}
		s.Changes = append(s.Changes, ms)
	}
	_, last := s.log.Bounds(dataGroup)
	s.Last = max(paxos.Instance(last), st.Chosen)
	for i := s.Last; i > 0 && s.GTID == ""; i-- {
		e, ok := s.read(i)
		if !ok {
			break // trimmed, or damaged: what is older says nothing more
		}
		if i == s.Last {
			s.Ballot = e.Ballot
		}
		s.GTID, s.At = lastTransaction(e)
	}
	return nil
}

func (s *Survivor) read(i paxos.Instance) (e paxos.Entry, ok bool) {
	b, err := s.log.Read(dataGroup, uint64(i))
	if err == nil {
		e, err = paxos.DecodeEntry(b)
	}
	return e, err == nil
}

// lastTransaction is the last one in an entry, with its time; empty if there is none.
func lastTransaction(e paxos.Entry) (string, time.Time) {
	if e.Kind != paxos.Normal {
		return "", time.Time{}
	}
	v, err := entry.Decode(e.Data)
	if err != nil || len(v.Txns) == 0 {
		return "", time.Time{}
	}
	t := v.Txns[len(v.Txns)-1]
	at := time.Time{}
	// Each event begins with its time, in seconds.
	if n := len(v.Events) - int(t.Size); n >= 0 && len(v.Events) >= n+4 {
		at = time.Unix(int64(binary.LittleEndian.Uint32(v.Events[n:])), 0).UTC()
	}
	return t.GTID.String(), at
}

// Complete reports that no acknowledged transaction can be missing: without this member
// there is no majority, so it was asked for each of them.
func (r *Report) Complete() bool {
	return r.Damaged == 0 && !r.majority(func(id paxos.NodeID) bool { return id != r.Self })
}

// majority reports whether the members that are left are enough to go on, by any membership
// that may be valid.
func (r *Report) majority(left func(paxos.NodeID) bool) bool {
	for _, ms := range append(r.Changes, r.Members) {
		votes := 0
		for _, m := range ms.List {
			if m.Votes() && left(m.ID) {
				votes++
			}
		}
		if votes >= ms.Quorum() {
			return true
		}
	}
	return false
}

// others are all other nodes that are members or may be.
func (r *Report) others() []paxos.Member {
	var list []paxos.Member
	for _, ms := range append([]paxos.Members{r.Members}, r.Changes...) {
		for _, m := range ms.List {
			if m.ID != r.Self && !slices.ContainsFunc(list, func(o paxos.Member) bool { return o.ID == m.ID }) {
				list = append(list, m)
			}
		}
	}
	return list
}

// Refuse says why the member must not go on alone, nil if nothing speaks against it that can be
// seen from here.
func (r *Report) Refuse() error {
	m, ok := r.Members.Find(r.Self)
	switch {
	case !ok:
		return hint.Add(fmt.Errorf("node %d is no longer a member of cluster %s", r.Self, r.Members.Cluster), "use a node that is still a member")
	case m.Role == paxos.Witness:
		return hint.Add(fmt.Errorf("node %d is a witness and has no data", r.Self), "use a member that has data")
	}
	return refuseOthers(r.Others)
}

// refuseLost judges what a person says: which members are lost for good. With a majority of the
// others the cluster goes on as it is.
func (r *Report) refuseLost(lost []paxos.NodeID) error {
	others := r.others()
	for _, id := range lost {
		if !slices.ContainsFunc(others, func(m paxos.Member) bool { return m.ID == id }) {
			return hint.Add(fmt.Errorf("node %d is not one of the other members", id), "list the members that are permanently lost")
		}
	}
	if !r.majority(func(id paxos.NodeID) bool { return !slices.Contains(lost, id) }) {
		return nil
	}
	left := []string{fmt.Sprint(r.Self)}
	for _, m := range others {
		if !slices.Contains(lost, m.ID) {
			left = append(left, fmt.Sprint(m.ID))
		}
	}
	return hint.Add(fmt.Errorf("according to --lost, members %s are not lost, and they form a majority", strings.Join(left, ", ")), "start them: the cluster resumes automatically, and no data is lost")
}

// Found makes the member the only one of a new cluster, whose identity it returns. The
// others belong to the old one and are refused from then on. The caller names the members that
// are lost for good: so many that the rest is no majority.
func (s *Survivor) Found(gone []paxos.NodeID) (string, error) {
	if err := s.Refuse(); err != nil {
		return "", err
	}
	if err := s.refuseLost(gone); err != nil {
		return "", err
	}
	m, _ := s.Members.Find(s.Self)
	m.Role = paxos.Voter
	if err := membership.WriteLost(s.cfg.Node.DataDir, s.OtherIDs()); err != nil {
		return "", err
	}
	ms := paxos.Members{Cluster: rand.Text()[:16], List: []paxos.Member{m}}
	return ms.Cluster, s.Replace(ms)
}

// OtherIDs are the IDs of all other nodes that are members or may be.
func (r *Report) OtherIDs() []paxos.NodeID {
	var ids []paxos.NodeID
	for _, o := range r.others() {
		ids = append(ids, o.ID)
	}
	return ids
}

// Replace gives the log a new membership, without any check; see replica.Refound.
func (s *Survivor) Replace(ms paxos.Members) error {
	if err := replica.Refound(s.log, dataGroup, ms); err != nil {
		return err
	}
	s.Members = ms
	return nil
}
