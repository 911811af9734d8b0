package deploy

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
)

// earlierSite returns the cluster of a file that release 1.2 has saved, and the text of that file.
func earlierSite(t *testing.T) (*simulatedSite, string) {
	s := newSimulatedSite(t)
	o := newOptions()
	o.File = "testdata/saved-1.2.0.toml"
	text, err := os.ReadFile(o.File)
	s.must(err)
	s.execute(s.prepare(o))
	s.forgetHistory()
	return s, string(text)
}

func TestFileNeedsConfirmationOnlyIfItMayBeOutdated(t *testing.T) {
	const own, other = "cluster = 'C'\n", "cluster = 'D'\n"
	const newHost = "[[host]]\nssh = 'db4'\n"
	type site = simulatedSite
	moved := func(s *site, _ *Options) { s.set(config.VirtualIPKey, "10.0.0.9") }
	rekeyed := func(s *site, _ *Options) { s.set(publicKeyKey, "age1new") }
	removed := func(s *site, _ *Options) { s.removeMember("db3") }
	joined := func(s *site, _ *Options) { s.addMember("db5", 5, nil) }
	configured := func(s *site, _ *Options) { s.configure("db3", config.Values{"health.stall_limit": `"25s"`}) }
	forgotten := func(s *site, _ *Options) { // the list of changed settings is limited
		s.changes = nil
		s.logChange("log.limit", "64GiB")
	}
	setByCommand := func(s *site, _ *Options) {
		o := newOptions(s.names()...)
		o.HostValues["db3"] = config.Values{"health.stall_limit": `"30s"`}
		s.execute(s.prepare(o))
	}
	edit := func(old, edited string) func(*site, *Options) {
		return func(s *site, o *Options) {
			text, err := os.ReadFile(o.File)
			s.must(err)
			s.write("f", strings.ReplaceAll(string(text), old, edited))
		}
	}
	editedKey, editedAddress := edit(`lease = "3s"`, `lease = "4s"`), edit("10.77.0.100", "10.77.0.101")
	lost := func(s *site, _ *Options) { clear(s.members) }
	type changes = []func(*site, *Options)
	for name, c := range map[string]struct {
		head, tail string
		changes    changes
		want       string // a part of the questions and refusals; empty if there must be none
	}{
		"unchanged":          {},
		"moved address":      {"", "", changes{moved}, "proxy.virtual_ip: 10.0.0.9 -> 10.77.0.100 (an earlier state)"},
		"moved, then edited": {"", "", changes{moved, editedKey}, "proxy.virtual_ip: 10.0.0.9 -> 10.77.0.100 (an earlier state)"},
		"moved long ago":     {"", "", changes{moved, forgotten}, "10.77.0.100 (the current value may be newer)"},
		"edited address":     {"", "", changes{editedAddress}, ""},
		"edited, then moved": {"", "", changes{editedAddress, moved}, "10.77.0.101 (the current value may be newer)"},
		"edited key":         {"", "", changes{editedKey}, ""},
		"configured host":    {"", "", changes{configured}, `db3: health.stall_limit: "25s" -> "20s"`},
		"removed host":       {"", "", changes{removed}, "db3: membership: (none) -> voter (it may have been removed"},
		"replaced, edited":   {"", "", changes{joined, removed, editedKey}, "may have replaced it"},
		"replaced long ago":  {"", "", changes{joined, removed, forgotten, editedKey}, "may have replaced it"},
		"set twice, edited":  {"", "", changes{configured, setByCommand, editedKey}, `db3: health.stall_limit: "30s" -> "20s"`},
		"removed, edited":    {"", "", changes{removed, edit("db3", "db4")}, ""},
		"moved, with the ID": {own, "", changes{moved}, "the current value may be newer"},
		"command line":       {"", "", changes{moved, func(_ *site, o *Options) { o.VirtualIP = "10.77.0.100" }}, ""},
		"new host, no ID":    {"", newHost, nil, ""},
		"new host":           {own, newHost, nil, ""},
		"replacement":        {"", "", changes{func(_ *site, o *Options) { o.Hosts, o.Replace = []string{"db4"}, "db3" }}, ""},
		"changed key":        {"", "", changes{rekeyed}, "add --save"},
		"saved key":          {"", "", changes{rekeyed, func(_ *site, o *Options) { o.Save = o.File }}, ""},
		"other cluster":      {other, "", nil, "the hosts belong to C"},
		"other, uninstalled": {other, "", changes{func(s *site, o *Options) { o.Uninstall, o.DeleteData = true, s.names() }}, "the hosts belong to C"},
		"all hosts replaced": {own, "", changes{lost}, "creates an empty cluster"},
		"restore":            {own, "", changes{lost, func(_ *site, o *Options) { o.Restore.From = "/b" }}, ""},
	} {
		s, text := earlierSite(t)
		o := newOptions()
		o.File = s.write("f", c.head+text+c.tail)
		for _, change := range c.changes {
			change(s, o)
		}
		p := s.prepare(o).plan
		if got := strings.Join(append(p.faults, p.doubts...), "\n"); !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFileWithoutIDNeedsConfirmationIfTheSettingsAreUnknown(t *testing.T) {
	s, text := earlierSite(t)
	s.set(config.VirtualIPKey, "10.0.0.9")
	o := newOptions()
	o.File = s.write("f", text)
	machines := s.prepare(o).machines
	machines[0].Settings = nil // this member knows no master, but the others do
	machines[0].SettingsChanges = nil
	p := makePlan(o, machines)
	p.review()
	if !strings.Contains(strings.Join(p.doubts, "\n"), config.VirtualIPKey) {
		t.Errorf("the address would be reverted: %q, %q", p.faults, p.doubts)
	}
}

func TestFileWithoutIDRenewsCertificatesButDoesNotRevertThem(t *testing.T) {
	const day = 24 * time.Hour
	issued := time.Now().Add(-10 * day).Truncate(time.Second)
	expiry := issued.Add(100 * day)
	for name, c := range map[string]struct {
		issued, expiry time.Time
		asks           bool
	}{
		"renewed":            {issued.Add(day), expiry.Add(day), false},
		"renewed, shorter":   {issued.Add(day), expiry.Add(-day), false},
		"earlier":            {issued.Add(-day), expiry.Add(day), true},
		"same time, shorter": {issued, expiry.Add(-day), true},
	} {
		s, text := earlierSite(t)
		writeCertificate(s, issued, expiry)
		apply := func() *run {
			o := newOptions()
			o.File = s.write("f", "tls_cert = 'cert'\ntls_key = 'key'\n"+text)
			return s.prepare(o)
		}
		s.execute(apply())
		s.forgetHistory()
		for _, facts := range s.members {
			facts.CertIssued, facts.CertExpiry = issued, expiry
		}
		writeCertificate(s, c.issued, c.expiry)
		if p := apply().plan; len(p.faults) > 0 || (len(p.doubts) > 0) != c.asks {
			t.Errorf("%s: %q, %q", name, p.faults, p.doubts)
		}
	}
}

func writeCertificate(s *simulatedSite, issued, expiry time.Time) {
	public, private, err := ed25519.GenerateKey(nil)
	s.must(err)
	template := &x509.Certificate{NotBefore: issued, NotAfter: expiry}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	s.must(err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	s.must(err)
	s.write("cert", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})))
	s.write("key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
}

func TestOnlyTheCodeOfThePlanConfirmsIt(t *testing.T) {
	s, text := earlierSite(t)
	planFrom := func(address string) *run {
		s.set(config.VirtualIPKey, address)
		o := newOptions()
		o.File = s.write("f", text)
		return s.prepare(o)
	}
	other := planFrom("10.0.0.8").plan.code()
	r := planFrom("10.0.0.9")
	for answer, want := range map[string]bool{"": false, "y": false, "yes": false, CodePrefix: false, other: false, r.plan.code(): true} {
		r.Accepted, r.Ask = []string{answer}, nil
		accepted := r.confirm() == nil
		r.Accepted, r.Ask = nil, func(string) (string, error) { return answer, nil }
		if typed := r.confirm() == nil; accepted != want || typed != want {
			t.Errorf("%q confirms as an option: %v, and as an answer: %v", answer, accepted, typed)
		}
	}
}

func TestReinstalledHostDoesNotSilentlyGetItsEarlierKeys(t *testing.T) {
	s, text := earlierSite(t)
	withPool := func(size string) *Options {
		o := newOptions()
		o.File = s.write("f", fmt.Sprintf("cluster = 'C'\n%sconfig.engine.buffer_pool_size = %q\n", text, size))
		return o
	}
	s.execute(s.prepare(withPool("1GiB")))
	s.execute(s.prepare(withPool("2GiB")))
	s.members["db3"].HasData = false
	for size, want := range map[string]int{"1GiB": 1, "2GiB": 0, "3GiB": 0} {
		o := withPool(size)
		o.Replace = "db3"
		if p := s.prepare(o).plan; len(p.doubts) != want || len(p.faults) > 0 {
			t.Errorf("%s: %q, %q", size, p.doubts, p.faults)
		}
	}
}
