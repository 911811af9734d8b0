package membership

import (
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// describeMembers lists members for a log message, such as "1=db1:3308 (voter), 2=db2:3308 (witness)".
func describeMembers(ms paxos.Members) string {
	list := make([]string, len(ms.List))
	for i, m := range ms.List {
		list[i] = fmt.Sprintf("%d=%s (%s)", m.ID, m.Addr, api.RoleName(m.Role))
	}
	return strings.Join(list, ", ")
}
