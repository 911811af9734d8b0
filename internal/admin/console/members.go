package console

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// members tracks the admin addresses of the cluster's members, and selects the one to which the
// gateway forwards requests. The selection stays the same for as long as that member responds and
// can reach a quorum.
type members struct {
	client *api.Client

	mu      sync.Mutex
	addrs   []string
	checked time.Time
}

// checkEvery is how often the gateway refreshes the members' addresses and selects a member again,
// while the console is in use.
const checkEvery = 5 * time.Second

func (m *members) send(r *http.Request, body any) (*http.Response, error) {
	m.mu.Lock()
	addrs, due := slices.Clone(m.addrs), time.Since(m.checked) > checkEvery
	if due {
		m.checked = time.Now()
	}
	m.mu.Unlock()
	if due {
		go m.choose(context.WithoutCancel(r.Context()), slices.Clone(addrs))
	}
	return api.Forward(r.Context(), m.client, addrs, r.Method, r.URL, body)
}

// choose selects a member and moves it to the front of the address list. It selects the first
// member that can reach a quorum. If no member can, it selects the first member that responds.
func (m *members) choose(ctx context.Context, addrs []string) {
	var best string
	for i := 0; i < len(addrs); i++ {
		limited, cancel := context.WithTimeout(ctx, checkEvery/2)
		st, err := m.client.At(addrs[i]).Status(limited)
		cancel()
		if err != nil {
			continue
		}
		for _, member := range st.Members {
			if member.AdminAddr != "" && !slices.Contains(addrs, member.AdminAddr) {
				addrs = append(addrs, member.AdminAddr)
			}
		}
		quorate := st.Cluster != "" && st.Partition == nil
		if best == "" || quorate {
			best = addrs[i]
		}
		if quorate {
			break
		}
	}
	if best != "" {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.addrs = append([]string{best}, slices.DeleteFunc(addrs, func(a string) bool { return a == best })...)
	}
}
