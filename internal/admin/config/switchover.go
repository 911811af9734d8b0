package config

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// PreferZoneKey and ReturnAfterKey are the keys of Switchover.PreferZone and Switchover.ReturnAfter.
const (
	PreferZoneKey  = "switchover.prefer_zone"
	ReturnAfterKey = "switchover.return_after"
)

// minReturnAfter is the lowest nonzero value of Switchover.ReturnAfter. It is long enough for each
// member to announce its status several times.
const minReturnAfter = 3 * time.Second

var zonePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

func (k *checker) zone(key, zone string) {
	k.add(zone == "" || zonePattern.MatchString(zone), key,
		fmt.Sprintf("is %q, must start with a letter or digit and have at most 63 letters, digits, dots, dashes, underscores", zone), "")
}

func (s *Switchover) checkPreference(k *checker) {
	_, err := s.Preferred()
	k.add(err == nil, "switchover.prefer", fmt.Sprint(err), "use member IDs, such as \"1,2\"")
	k.zone(PreferZoneKey, s.PreferZone)
	k.add(s.ReturnAfter == 0 || (s.ReturnAfter.D() >= minReturnAfter && s.ReturnAfter.D() <= 24*time.Hour), ReturnAfterKey,
		fmt.Sprintf("is %v, must be between %v and 24h, or 0s for never", s.ReturnAfter, minReturnAfter), "")
}

// Rank returns a member's position in the order of preference for the leader; 0 is the most
// preferred. The members listed in Prefer come first, followed by the members in PreferZone.
func (s *Switchover) Rank(id paxos.NodeID, zone string) int {
	list, _ := s.Preferred()
	for i, p := range list {
		if p == id {
			return i
		}
	}
	if s.PreferZone != "" && zone != s.PreferZone {
		return len(list) + 1
	}
	return len(list)
}

// Preferred parses Prefer.
func (s *Switchover) Preferred() ([]paxos.NodeID, error) {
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
