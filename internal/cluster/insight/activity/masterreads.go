package activity

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// maxMasterReads limits the statements in api.TopSQL.MasterReads, and those that each member contributes.
	maxMasterReads = 100
)

var callMasterReads = peers.Declare[peers.Nothing, []api.MasterRead]("master_reads")

// readsByReason returns the value of api.SplitReads.OnMaster.
func readsByReason(counts []placement.Count) map[string]uint64 {
	reads := map[string]uint64{}
	for _, c := range counts {
		reads[string(c.Reason)] += c.Reads
	}
	return reads
}

// MasterReadReasons returns the value of api.Status.MasterReads. It ignores the counts of unreachable members.
func MasterReadReasons(members []api.MemberStatus) (reasons []api.MasterReadReason) {
	reads := map[string]uint64{}
	for _, m := range members {
		if m.Alive && m.Split != nil {
			for reason, n := range m.Split.OnMaster {
				reads[reason] += n
			}
		}
	}
	for reason, n := range reads {
		e := placement.Explain(placement.Reason(reason))
		reasons = append(reasons, api.MasterReadReason{Reason: reason, Reads: n, Cause: e.Cause, Remedy: e.Remedy})
	}
	slices.SortFunc(reasons, func(a, b api.MasterReadReason) int {
		return cmp.Or(cmp.Compare(b.Reads, a.Reads), cmp.Compare(a.Reason, b.Reason))
	})
	return reasons
}

func (r *Recorder) ownMasterReads(context.Context, paxos.NodeID, peers.Nothing) (reads []api.MasterRead, _ error) {
	for _, c := range r.o.Proxy.MasterReads() {
		reads = append(reads, api.MasterRead{Reason: string(c.Reason), Schema: c.Schema, Statement: c.Statement, Fingerprint: c.Fingerprint, Reads: c.Reads})
	}
	return mostFrequent(reads), nil
}

// masterReads returns the value of api.TopSQL.MasterReads. It omits members that fail.
func (r *Recorder) masterReads(ctx context.Context) (reads []api.MasterRead) {
	if st, err := r.o.Status(ctx); err != nil || len(st.MasterReads) == 0 {
		return nil
	}
	replies, _ := askServers(ctx, r.o, callMasterReads, peers.Nothing{}) // TopSQL reports the same error
	for _, reply := range replies {
		reads = append(reads, reply.Value...)
	}
	return mostFrequent(reads)
}

// addDigests sets the digests of the reads. The proxy does not know them, because MySQL computes digests.
func addDigests(reads []api.MasterRead, all ranking) {
	if len(reads) == 0 {
		return
	}
	digests := map[string]string{}
	for _, s := range slices.Backward(all.statements()) {
		if !s.Truncated && !s.System {
			s.Fingerprint = fingerprintOf(s.Text)
		}
		if s.Fingerprint != "" {
			digests[s.Fingerprint] = s.Digest
		}
	}
	for i := range reads {
		reads[i].Digest = digests[reads[i].Fingerprint]
	}
}

// fingerprintOf returns the value of api.MasterRead.Fingerprint for a digest text, or "".
func fingerprintOf(text string) string {
	p, err := fingerprint.ParseDigestText(text, math.MaxInt)
	if err != nil {
		return ""
	}
	return p.Digest()
}

// mostFrequent adds up the entries for the same statement and reason, and returns the largest sums first.
func mostFrequent(reads []api.MasterRead) (merged []api.MasterRead) {
	sums := map[api.MasterRead]uint64{}
	for _, read := range reads {
		key := read
		key.Reads = 0
		sums[key] += read.Reads
	}
	for read, n := range sums {
		read.Reads = n
		merged = append(merged, read)
	}
	slices.SortFunc(merged, func(a, b api.MasterRead) int {
		return cmp.Or(cmp.Compare(b.Reads, a.Reads), cmp.Compare(a.Statement, b.Statement), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Schema, b.Schema),
			cmp.Compare(a.Fingerprint, b.Fingerprint))
	})
	return merged[:min(len(merged), maxMasterReads)]
}
