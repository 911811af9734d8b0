package peers

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/paxos"
)

// This file has everything that only members of release 1.4 need. That release has no number. It
// judges other members by a list of features, and by some fields of their messages. The release
// after V5 deletes this file.

// features14 are the features that 1.4 announces, and expects of its peers.
var features14 = strings.Fields(`
	abridged_gtids access_log account_hosts alert_records alerts any_option backup_ca_file backup_log_delay buffer_pool claims
	closes converts_grants drain_notices extended_rules file_options filters follows globals independent_streams keeps_readers
	keeps_row_locks leases links login_options maintenance notices operations password_changes password_removal pauses
	placement read_hops read_only_mode retention_periods row_limit rules shared_history single_reads switchover_forecast tells_place`)

// previousAnnouncement is embedded in Announcement.
type previousAnnouncement struct {
	Features      []string `json:"features,omitempty"`
	TerminatesTLS bool     `json:"ends_tls,omitempty"`
}

// announceForPrevious returns what 1.4 must find in this node's announcements.
func (p *Peers) announceForPrevious() previousAnnouncement {
	if p.AtLeast(release.V5) {
		return previousAnnouncement{}
	}
	return previousAnnouncement{Features: features14, TerminatesTLS: true}
}

// Without these fields of requests and responses, 1.4 would weaken a consistency check, send JSON
// values without their types, and refuse to be the donor of some clones.
var (
	requestFields  = map[string]string{"audit_rows": `"json_types":true`, "copy_offer": `"inherits":true`}
	responseFields = map[string]string{"audit_prepare": `"checksum":2,"extended":true`, "prove": `"extended":true`}
)

func requestForPrevious(method string, payload []byte) []byte {
	return withFields(payload, requestFields[method])
}

func responseForPrevious(method string, payload []byte) []byte {
	if method == "audit_result" {
		// A master of 1.4 compares routines and triggers twice, the first time by a rule for its own
		// predecessors. The only rule that it lets a member omit is that of histograms.
		return bytes.ReplaceAll(payload, []byte(`"it knows no rule definitions/1 for it"`), []byte(`"it knows no rule histograms/1 for it"`))
	}
	return withFields(payload, responseFields[method])
}

// withFields adds fields to an encoded JSON object.
func withFields(object []byte, fields string) []byte {
	switch {
	case fields == "":
		return object
	case string(object) != "{}":
		fields += ","
	}
	return slices.Concat([]byte("{"+fields), object[1:])
}

// previousNames has a second name under which 1.4 calls a method.
var previousNames = map[string]string{"rule_add": "rule_add_extended"}

// unnumbered tells members of 1.4 from those of earlier releases, whose hellos are the same. Only
// their announcements differ, so an earlier one is connected until its first has arrived.
type unnumbered struct {
	mu       sync.Mutex
	admitted map[paxos.NodeID]string // Hello.Boot of the last process of each node
	earlier  map[paxos.NodeID]string // the same for a process that has announced too few features
}

func newUnnumbered() *unnumbered {
	return &unnumbered{admitted: map[paxos.NodeID]string{}, earlier: map[paxos.NodeID]string{}}
}

// releaseOf returns the number of a node's release, or 0 if it is known to be earlier than 1.4.
func (p *Peers) releaseOf(h transport.Hello) release.Number {
	u := p.unnumbered
	u.mu.Lock()
	defer u.mu.Unlock()
	if h.Release != 0 || u.earlier[h.Node] == h.Boot {
		return h.Release
	}
	u.admitted[h.Node] = h.Boot
	return release.V5 - 1
}

// refuseEarlier reports whether an announcement comes from a release before 1.4, and then ends the
// connections of its sender.
func (p *Peers) refuseEarlier(from paxos.NodeID, a *Announcement) bool {
	lacks := func(feature string) bool { return !slices.Contains(a.Features, feature) }
	if a.Release != 0 || !slices.ContainsFunc(features14, lacks) {
		return false
	}
	u := p.unnumbered
	u.mu.Lock()
	u.earlier[from] = u.admitted[from]
	u.mu.Unlock()
	p.o.Recheck()
	return true
}

// IsTooOld reports whether a member is running a release before 1.4. It needs no started transport.
// The member may be down, so false proves nothing.
func IsTooOld(ctx context.Context, o transport.Options, member transport.Peer) bool {
	o.Admit = func(transport.Hello) error { return nil }
	e, answered := errors.AsType[*transport.CallError](transport.CallOnce(ctx, o, member, "history_extent", []byte("{}")))
	return answered && strings.HasPrefix(e.Text, transport.UnknownMethod) // 1.4 has added the method
}

// ExplainSkippedRelease converts the errors with which members before 1.4 refuse the routes for
// planned operations. It returns any other error unchanged.
func ExplainSkippedRelease(err error) error {
	refusal, refused := errors.AsType[*api.Error](err)
	if refused && (refusal.Name == "no_such_route" || (refusal.Name == "old_release" && strings.HasPrefix(refusal.Reason, "these members run"))) {
		return api.Refused("old_release", "a member runs a release before PhxSQL "+release.PreviousName, release.SkipHint).Because(err)
	}
	return err
}

// PassthroughMembers returns a fault for each member of release 1.4 that runs with TLS passthrough, even if its
// file has been corrected since. No TLS session can be forwarded between such a member and an upgraded one.
func PassthroughMembers(members []api.MemberStatus) (faults config.Faults) {
	for _, m := range members {
		for _, notice := range m.Notices {
			if notice.Name != "tls_passthrough" {
				continue
			}
			key, _, _ := strings.Cut(notice.Reason, " ")
			faults = append(faults, config.Fault{
				Key: m.DisplayName(), Reason: "it runs with TLS passthrough, which was removed, because of " + key,
				Hint: "delete " + key + " from its file or environment; 'phxsql config check' there names the replacement; then reinstall 1.4 and " +
					"restart it, or run 'phxsql member restart' with this release, which fails TLS sessions to and from other members with passthrough",
			})
		}
	}
	return faults
}

// IgnoredHosts returns a fault for each member of release 1.4 that admits clients on other machines
// to accounts at localhost, unless the operator has accepted that. The upgrade would either lock
// those clients out, or leave the accounts exposed.
func IgnoredHosts(st api.Status) (faults config.Faults) {
	if st.ClusterVersion >= release.V5 {
		return nil
	}
	for _, m := range st.Members {
		for _, p := range slices.Concat(m.Problems, m.Notices) {
			if strings.HasSuffix(p.Reason, "can log in to accounts at localhost") {
				faults = append(faults, config.Fault{
					Key: m.DisplayName(), Reason: p.Reason,
					Hint: "give those clients accounts for the host '%', set " + config.AccountHostsKey + " to " + config.HostsEnforce +
						" and proxy.client_addresses to true; or set " + config.AccountHostsKey + " to " + config.HostsIgnore + " to accept it",
				})
			}
		}
	}
	return faults
}
