package agent

import (
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// removedText is what the clients of a removed node are told.
const removedText = "this node was removed from the cluster; connect to a member"

// reduceIfRemoved leaves "removed" as the only problem in the status of a removed node, and reports
// whether the node is removed. The members refuse such a node, so it sees a partition and
// unreachable members. The remedies for those, such as 'phxsql recover-quorum', would do harm.
func reduceIfRemoved(st *api.Status) bool {
	if !slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return m.ID == st.Self && m.State == api.StateRemoved }) {
		return false
	}
	st.Partition = nil
	for i := range st.Members {
		m := &st.Members[i]
		m.Problems = slices.DeleteFunc(slices.Clone(m.Problems), func(p api.Problem) bool { return m.ID != st.Self || p.Name != problem.Removed })
		m.Notices = nil
	}
	return true
}
