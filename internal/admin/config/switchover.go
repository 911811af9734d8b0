package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/paxos"
)

// Rank returns a member's position in the list of preferred leaders; 0 is the most preferred.
func (s *Switchover) Rank(id paxos.NodeID) int {
	list, _ := s.preferred()
	for i, p := range list {
		if p == id {
			return i
		}
	}
	return len(list)
}

func (s *Switchover) preferred() ([]paxos.NodeID, error) {
	if s.Prefer == "" {
		return nil, nil
	}
	var list []paxos.NodeID
	for text := range strings.SplitSeq(s.Prefer, ",") {
		n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 31)
		if err != nil || n == 0 || slices.Contains(list, paxos.NodeID(n)) {
			return nil, fmt.Errorf("%q is not a list of distinct IDs", s.Prefer)
		}
		list = append(list, paxos.NodeID(n))
	}
	return list, nil
}
