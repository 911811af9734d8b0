package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// renderPlacement prints which member holds the virtual IP, if there is one. It also lists the
// members of each zone, if zones are configured.
func renderPlacement(w io.Writer, st api.Status) {
	if v := st.VirtualIP; v != nil {
		holder := "is not assigned to any reachable member"
		if v.Holder != 0 {
			holder = "on " + st.NameOf(v.Holder)
		}
		fmt.Fprintf(w, "\nvirtual IP: %s %s\n", v.Address, holder)
	}
	members := map[string][]string{}
	for _, m := range st.Members {
		if m.Zone != "" {
			members[m.Zone] = append(members[m.Zone], m.DisplayName())
		}
	}
	var zones []string
	for _, zone := range slices.Sorted(maps.Keys(members)) {
		zones = append(zones, "zone "+zone+": "+strings.Join(members[zone], ", "))
	}
	if zones != nil {
		fmt.Fprintf(w, "\n%s\n", strings.Join(zones, "; "))
	}
}
