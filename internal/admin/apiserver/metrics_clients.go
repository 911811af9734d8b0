package apiserver

import (
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// clientMetrics exports whether new clients can connect through a member, and the limits and certificates
// that they depend on.
func clientMetrics(s api.MemberStatus, gauge func(name string, v float64, labels ...string)) {
	for use, expires := range expiries(s.Certificates) {
		gauge("phxsql_tls_expiry_timestamp_seconds", float64(expires.Unix()), use)
	}
	if s.Clients == nil {
		return
	}
	for _, p := range s.Clients.Ports {
		gauge("phxsql_client_path_up", boolToFloat(p.State != api.PortFailing), p.Port)
		if p.State == api.PortFailing {
			gauge("phxsql_client_path_failure_info", 1, p.Port, p.Cause)
		}
	}
	for _, u := range s.Clients.Connections {
		gauge("phxsql_connections_used", float64(u.Used), u.Name)
		gauge("phxsql_connections_limit", float64(u.Limit), u.Name)
	}
	for _, u := range s.Clients.Files {
		gauge("phxsql_files_used", float64(u.Used), u.Name)
		gauge("phxsql_files_limit", float64(u.Limit), u.Name)
	}
}

// expiries returns when each use of certificates stops working. A chain needs all its certificates, but
// a bundle of client CAs only one.
func expiries(list []api.Certificate) map[string]time.Time {
	byUse := map[string]time.Time{}
	for _, c := range list {
		if known, ok := byUse[c.Use]; !ok || c.Expires.After(known) == (c.Use == "client_ca") {
			byUse[c.Use] = c.Expires
		}
	}
	return byUse
}
