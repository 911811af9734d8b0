package clientpath

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// The values of api.Certificate.Use.
const (
	UseClients   = "clients"
	UseClientCA  = "client_ca"
	UseClusterCA = "cluster_ca"
	UseNode      = "node"
)

const (
	// expiryWarning is how long before its expiry a certificate gets a notice. Tools that renew
	// certificates commonly do so 30 days ahead.
	expiryWarning = 20 * 24 * time.Hour
	// maxClientCAs limits the client CAs that are reported, because the file can be a system's whole bundle.
	maxClientCAs = 4
)

// Describe lists the certificates of the client ports. Of many client CAs, it lists those that expire
// next, and the one that expires last.
func Describe(u pki.InUse, now time.Time) (list []api.Certificate) {
	add := func(use, file string, c *x509.Certificate) {
		list = append(list, api.Certificate{
			Use: use, Subject: c.Subject.String(), File: file, NotBefore: c.NotBefore, Expires: c.NotAfter,
			Automatic: use == UseClients && file == "",
		})
	}
	for _, c := range u.Chain {
		add(UseClients, u.ChainFile, c)
	}
	cas := slices.SortedFunc(slices.Values(u.ClientCAs), func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	for len(cas) > maxClientCAs && now.After(cas[1].NotAfter) {
		cas = cas[1:]
	}
	for i, c := range cas {
		if i < maxClientCAs-1 || i == len(cas)-1 {
			add(UseClientCA, u.ClientCAFile, c)
		}
	}
	add(UseClusterCA, "", u.Authority)
	return list
}

// certificateFindings reports the certificates that are invalid or expire soon. An expired client CA is
// only a notice while its file has a valid one, because bundles often keep old CAs.
func certificateFindings(list []api.Certificate, now time.Time) (found []finding) {
	hasClientCA := slices.ContainsFunc(list, func(c api.Certificate) bool { return c.Use == UseClientCA && !now.After(c.Expires) })
	for _, c := range list {
		f := finding{name: problem.CertificateExpired, hint: certificateHint(c), level: degraded}
		switch left := c.Expires.Sub(now); {
		case left < 0:
			f.reason = fmt.Sprintf("%s expired at %s", certificateName(c), c.Expires.UTC().Format(time.RFC3339))
		case now.Before(c.NotBefore):
			f.reason = fmt.Sprintf("%s is not valid before %s", certificateName(c), c.NotBefore.UTC().Format(time.RFC3339))
		case left < expiryWarning && !c.Automatic:
			f.reason = fmt.Sprintf("%s expires at %s", certificateName(c), c.Expires.UTC().Format(time.RFC3339))
			f.name, f.notice = problem.CertificateExpiring, true
		default:
			continue
		}
		if f.notice || (c.Use == UseClientCA && hasClientCA) {
			f.level, f.notice = unimpaired, true
		}
		found = append(found, f)
	}
	return found
}

// certificateStopsClients reports whether the certificate for clients, or every client CA, is not valid
// now. The probes do not notice that, because they verify no certificate.
func (e *evidence) certificateStopsClients() bool {
	ofClients := slices.DeleteFunc(slices.Clone(e.certificates), func(c api.Certificate) bool { return c.Use != UseClients && c.Use != UseClientCA })
	return slices.ContainsFunc(certificateFindings(ofClients, e.now), func(f finding) bool { return !f.notice })
}

func certificateName(c api.Certificate) string {
	name := map[string]string{
		UseClients: "the certificate for clients", UseClientCA: "the client CA certificate",
		UseClusterCA: "the cluster's CA certificate", UseNode: "the node's certificate",
	}[c.Use]
	if c.Subject != "" {
		name += fmt.Sprintf(" %q", c.Subject)
	}
	if c.File != "" {
		name += " in " + c.File
	}
	return name
}

func certificateHint(c api.Certificate) string {
	switch {
	case c.File != "":
		return "replace the file, which the node reloads without a restart; if the date is unexpected, check the machine's clock"
	case c.Use == UseClients && !c.Automatic:
		return "mysqld terminates TLS: replace the file of its option ssl_cert, and restart the node"
	}
	return "check the machine's clock"
}
