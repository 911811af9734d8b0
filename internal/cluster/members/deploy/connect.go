package deploy

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"debug/elf"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/pki"
)

// machineTypes maps the processor of a program to the output of uname on a host that can run it.
var machineTypes = map[elf.Machine]string{elf.EM_X86_64: "Linux x86_64", elf.EM_AARCH64: "Linux aarch64"}

// readProgram returns the program for the hosts, and the type of machine that it needs.
func (o *Options) readProgram() (program []byte, machineType string, err error) {
	if o.Program == "" && runtime.GOOS != "linux" {
		return nil, "", hint.Usage("this program does not run on Linux, so it cannot be copied to the hosts",
			"give the file phxsql from the Linux tar package of this version with --program")
	}
	program, err = os.ReadFile(cmp.Or(o.Program, "/proc/self/exe"))
	if err != nil {
		return nil, "", fmt.Errorf("read the program: %w", err)
	}
	file, err := elf.NewFile(bytes.NewReader(program))
	if err != nil || machineTypes[file.Machine] == "" {
		return nil, "", hint.Usage(o.Program+" is not a Linux program for amd64 or arm64", "specify the file phxsql from the tar package")
	}
	return program, machineTypes[file.Machine], nil
}

// checkLocalFiles refuses a package or tarball that cannot be the intended one.
func (o *Options) checkLocalFiles() error {
	name := filepath.Base(o.Package)
	if o.Package != "" && (!slices.Contains([]string{".deb", ".rpm"}, filepath.Ext(name)) || !strings.Contains(name, o.Version)) {
		return hint.Usage(name+" is not a deb or rpm package of this program's version, "+o.Version, "run the program of the same version as the package")
	}
	for _, path := range []string{o.Package, o.Tarball} {
		if info, err := os.Stat(path); path != "" && (err != nil || !info.Mode().IsRegular()) {
			return hint.Usage(path+" is not a file", "")
		}
	}
	if o.File != "" && filepath.Clean(o.Save) == filepath.Clean(o.File) {
		return CheckNewFile(o.SaveMySQL)
	}
	return cmp.Or(CheckNewFile(o.Save), CheckNewFile(o.SaveMySQL))
}

// CheckNewFile returns an error unless a path is empty, or a file can be created there.
func CheckNewFile(path string) error {
	if path == "" {
		return nil
	}
	if _, err := os.Lstat(path); err == nil {
		return hint.Usage(path+" already exists", "remove it, or choose another name")
	}
	if err := unix.Access(filepath.Dir(path), unix.W_OK); err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	return nil
}

// readFiles reads and validates the files that a host receives.
func (o *Options) readFiles(m *machine) error {
	pathOf := func(key string) string { return m.expand(o.Files[key]) }
	m.files = host.Files{}
	for _, key := range slices.Sorted(maps.Keys(o.Files)) {
		data, err := os.ReadFile(pathOf(key))
		if err != nil {
			return fmt.Errorf("read %s: %w", fileFlags[key], err)
		}
		m.files[key] = data
	}
	if bytes.Contains(m.files[host.PrivateKeyKey], []byte("ENCRYPTED")) {
		return hint.Usage(pathOf(host.PrivateKeyKey)+" has a passphrase", "remove it: openssl pkey -in FILE -out NEW_FILE")
	}
	if err := pki.CheckPair(pathOf("proxy.tls_cert"), pathOf("proxy.tls_key")); err != nil {
		return err
	}
	if cert := m.certificate(); cert != nil && time.Now().After(cert.NotAfter) {
		return fmt.Errorf("the certificate in %s expired on %s", pathOf(host.CertKey), cert.NotAfter.Format(time.DateOnly))
	}
	return pki.CheckAuthorities(pathOf("proxy.tls_client_ca"))
}

// certificate returns the host's certificate from the options, or nil.
func (m *machine) certificate() *x509.Certificate {
	pair, _ := tls.X509KeyPair(m.files[host.CertKey], m.files[host.PrivateKeyKey]) // readFiles reports an invalid pair
	return pair.Leaf
}

// connect starts the program on all hosts, and inspects them. The logins happen in turn, because ssh
// and sudo may ask questions.
func (r *run) connect(ctx context.Context) (faults []string, err error) {
	program, machineType, err := r.readProgram()
	if err != nil {
		return nil, err
	}
	r.machineType = machineType
	sessions := map[*machine]*link.Session{}
	for _, m := range r.machines {
		r.printf("%s: connecting", m.name)
		s, err := r.SSH.Dial(ctx, m.destination)
		if err != nil {
			faults = append(faults, r.loginFaults(m, err)...)
			continue
		}
		sessions[m] = s
		r.cleanups = append(r.cleanups, s.Close)
		if s.Machine != machineType {
			faults = append(faults, faultOf(m, hint.Add(fmt.Errorf("it is %s, but the program is for %s", s.Machine, machineType),
				"all hosts must have one architecture; give the program for it with --program")))
		}
	}
	if len(faults) > 0 {
		return faults, nil
	}
	r.machines = slices.DeleteFunc(r.machines, func(m *machine) bool { return sessions[m] == nil })
	faults = faultsOf(r.machines, func(m *machine) error {
		conn, version, err := sessions[m].Start(ctx, program, host.CommandName)
		m.conn = conn
		if err == nil && version != r.Version {
			return fmt.Errorf("the program in --program has version %s, but this one has %s", version, r.Version)
		}
		return err
	})
	if len(faults) == 0 {
		faults = r.lock(ctx)
	}
	if len(faults) > 0 {
		return faults, nil
	}
	return faultsOf(r.machines, func(m *machine) error {
		facts, err := host.Inspect.Call(ctx, m.conn, cmp.Or(r.Restore.From, r.BackupTarget), link.Streams{})
		m.setFacts(facts, time.Now())
		return err
	}), nil
}

// loginFaults describes a failed login. A member can be removed without its host.
func (r *run) loginFaults(m *machine, err error) []string {
	reason, remedy := hint.Split(err)
	switch {
	case m.name == r.Remove && len(r.DeleteData) == 0:
		r.printf("%s: continuing without it: %s", m.name, reason)
		return nil
	case m.name == r.Remove:
		remedy = "if the host is lost, omit --delete-data; otherwise " + remedy
	case m.name == r.Replace:
		remedy = "if the host is lost, omit it from the list; otherwise " + remedy
	}
	return []string{config.Fault{Key: m.name, Reason: reason, Hint: remedy}.String()}
}

// lock locks the hosts in the order of their addresses, so that two runs do not block each other.
func (r *run) lock(ctx context.Context) (faults []string) {
	deployment := host.Deployment{ID: rand.Text(), By: r.By}
	for _, m := range slices.SortedFunc(slices.Values(r.machines), func(a, b *machine) int { return strings.Compare(a.address, b.address) }) {
		if _, err := host.Lock.Call(ctx, m.conn, deployment, r.progress(m)); err != nil {
			return []string{faultOf(m, err)}
		}
	}
	return nil
}

// forEach calls a function for all items at once, and returns the errors in their order.
func forEach[T any](items []T, do func(T) error) []error {
	errs := make([]error, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { errs[i] = do(item) })
	}
	calls.Wait()
	return errs
}

func faultsOf(machines []*machine, do func(*machine) error) (faults []string) {
	for i, err := range forEach(machines, do) {
		if err != nil {
			faults = append(faults, faultOf(machines[i], err))
		}
	}
	return faults
}

func faultOf(m *machine, err error) string {
	reason, remedy := hint.Split(err)
	return config.Fault{Key: m.name, Reason: reason, Hint: remedy}.String()
}

// progress returns streams that print a host's messages behind its name.
func (r *run) progress(m *machine) link.Streams {
	return link.Streams{Progress: &linePrinter{run: r, prefix: m.name + ": "}}
}

// redundant matches the lines of 'phxsql setup' that repeat the summary, or ask for a step of the plan.
var redundant = regexp.MustCompile(`^(unpacking the tarball|ready in |note: MySQL |service +not started)`)

// linePrinter prints complete lines, so that those of different hosts do not mix.
type linePrinter struct {
	run    *run
	prefix string
	rest   []byte
}

func (p *linePrinter) Write(b []byte) (int, error) {
	p.rest = append(p.rest, b...)
	for {
		line, rest, complete := bytes.Cut(p.rest, []byte("\n"))
		if !complete {
			return len(b), nil
		}
		p.rest = rest
		if !redundant.Match(line) {
			p.run.printf("  %s%s", p.prefix, bytes.TrimPrefix(line, []byte(p.prefix)))
		}
	}
}
