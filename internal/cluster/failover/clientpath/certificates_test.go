package clientpath

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

func TestPortsFailWithAnExpiredCertificate(t *testing.T) {
	for name, c := range map[string]struct {
		changes []func(*evidence)
		cause   string
	}{
		"expiring":      {[]func(*evidence){certificate(UseClients, day)}, ""},
		"expired":       {[]func(*evidence){certificate(UseClients, -day)}, problem.CertificateExpired},
		"the client CA": {[]func(*evidence){certificate(UseClientCA, -day)}, problem.CertificateExpired},
		"an old CA":     {[]func(*evidence){certificate(UseClientCA, -day), certificate(UseClientCA, 99*day)}, ""},
	} {
		e := healthy()
		for _, change := range c.changes {
			change(e)
		}
		ports := judge(e).Status.Ports
		if len(ports) == 0 {
			t.Errorf("%s: no port is reported", name)
		}
		for _, p := range ports {
			if p.Cause != c.cause || (p.State == api.PortFailing) != (c.cause != "") {
				t.Errorf("%s: %+v", name, p)
			}
		}
	}
}

func TestCertificateIsLoggedOnceWhenItNearsAndPassesItsExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		list := []api.Certificate{{Use: UseClients, File: "db.pem", Expires: time.Now().Add(time.Minute)}}
		m := New(Options{
			Certificates: func(context.Context) []api.Certificate { return list }, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		m.WatchCertificates(ctx)
		lines := strings.Split(strings.TrimSpace(log.String()), "\n")
		if len(lines) != 2 || !strings.Contains(lines[0], "certificate_expiring") || !strings.Contains(lines[1], problem.CertificateExpired) {
			t.Errorf("the log has %q", lines)
		}
	})
}
