package membership

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

const bindingFileName = "address.json"

// Binding ties a data directory to the peer address that its member advertises. If the directory is
// copied to another machine, the node there cannot act as that member.
type Binding struct {
	Format int    `json:"format"` // file format version, currently 1
	Peer   string `json:"peer"`
	// Machine is the name of the machine that last owned the address; see BindMachine.
	Machine string `json:"machine,omitempty"`
	// Moves is the number of times that an operator has moved the member; see paxos.Member.
	Moves uint64 `json:"moves,omitempty"`
	// Others are the new addresses of members that were moved at the same time.
	Others map[paxos.NodeID]string `json:"others,omitempty"`
}

// ReadBinding returns the binding of a data directory. If the directory has no binding, the
// result's Peer field is empty.
func ReadBinding(dir string) (Binding, error) {
	b, found, err := datadir.Load[Binding](filepath.Join(dir, bindingFileName))
	if errors.Is(err, datadir.ErrCorrupt) || (found && b.Format != 1) {
		return b, hint.Add(fmt.Errorf("read %s: it is damaged", bindingFileName), "if this is the member's own machine, delete the file")
	}
	return b, err
}

// Write stores the binding durably.
func (b Binding) Write(dir string) error {
	b.Format = 1
	return datadir.Save(filepath.Join(dir, bindingFileName), b)
}

// Foreign checks whether a data directory is being used at the wrong address. The parameter self is
// the member that owns the directory. The parameter peer is the peer address that the node
// advertises now. Foreign returns "" if that address is acceptable, and the expected address
// otherwise. If the directory has no binding, the expected address comes from the membership.
func (b Binding) Foreign(ms paxos.Members, self paxos.NodeID, peer string) string {
	m, _ := ms.Find(self)
	own := cmp.Or(b.Peer, m.Addr)
	// In a cluster with a single member, a different port is acceptable, because no other node
	// connects to the member.
	same := func(addr string) bool {
		return strings.EqualFold(addr, peer) || (len(ms.List) == 1 && strings.EqualFold(hostOf(addr), hostOf(peer)))
	}
	if own == "" || ms.Blank() || same(own) || (b.Moves <= m.Moves && same(m.Addr)) {
		return ""
	}
	return own
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // the address was validated when it was configured or admitted
	return host
}

// Bind records in a data directory the address that the node advertises now, so that a copy of the
// directory cannot be used elsewhere. It fails if the directory belongs to a member at another
// address.
//
// A directory has no recorded address after a restore, if its damaged file was deleted, or if it is
// from a build before 1.0. What Bind accepts then depends on the parameter automatic, which is true
// if the cluster was created from the setting bootstrap.members. In such a cluster, the advertised
// address must match the member list. In other clusters, any address is accepted, because the
// operator may have listed the machine under a different name.
func Bind(dir string, ms paxos.Members, self paxos.NodeID, peer string, automatic bool) (Binding, error) {
	b, err := ReadBinding(dir)
	if err != nil || b.Peer == peer {
		return b, err
	}
	if own := b.Foreign(ms, self, peer); own != "" && (b.Peer != "" || automatic) {
		return b, hint.Add(
			fmt.Errorf("open data directory %s: it belongs to member %d of cluster %s at %s, but this node advertises %s", dir, self, ms.Cluster, own, peer),
			ForeignHint(ms, self, own, peer))
	}
	b.Peer = peer
	b.Machine = ""
	return b, b.Write(dir)
}

// ForeignHint returns a hint for the operator about a data directory that is used at the wrong
// address. The parameter self is the member that owns the directory, own is that member's address,
// and peer is the address at which the directory was found.
func ForeignHint(ms paxos.Members, self paxos.NodeID, own, peer string) string {
	for _, m := range ms.List {
		if m.ID != self && strings.EqualFold(m.Addr, peer) {
			return fmt.Sprintf("this host is member %d, so disks may have been swapped: attach this one to %s, and that of member %d here",
				m.ID, hostOf(own), m.ID)
		}
	}
	return fmt.Sprintf("to make this copy a separate cluster, run 'phxsql fork --cluster %s'; "+
		"if the member has moved here, run 'phxsql member move --former-host %s'; otherwise correct advertise.host",
		ms.Cluster, hostOf(own))
}
