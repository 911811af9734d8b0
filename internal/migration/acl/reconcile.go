package acl

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Job describes the source server and the cluster for one run of a Reconciler.
type Job struct {
	// Source holds the accounts of the source server; see Read.
	Source []Account
	// Cluster runs queries on the cluster's server. It may be nil only for Examine, if the cluster
	// does not exist yet.
	Cluster Queryer
	// Execute executes a statement on the cluster, in utf8mb4 and with backslash escapes. It
	// returns when queries through the field Cluster can see the statement's effect. Any error
	// other than a Refusal ends the reconciliation.
	Execute func(ctx context.Context, statement string) error
	// ID identifies the import. The field Copied holds the accounts that the import's initial copy
	// created.
	ID     string
	Copied map[Name]bool
	// Password is the password with which the import logs in to the source. Because this password
	// is known, the credentials of the import's own account can be converted to another
	// authentication plugin automatically.
	Password string
	// Self names the account with which the import logs in to the source. The findings never ask
	// the user to supply its password, because the import already knows it. Self identifies the
	// account when the field Password is empty, as it is before replication starts.
	Self Name
	// Replicated is true if the source's account statements are replicated to the cluster, as they
	// are between two PhxSQL clusters. Run then only reports findings, and changes no account.
	Replicated bool
	// Fenced holds the accounts that the operator was asked to lock on the source, to stop their
	// writes for the cut-over. Those that are unlocked in the cluster stay so.
	Fenced map[Name]string
}

// Refusal is the error of a statement that the server has rejected.
type Refusal struct{ Err error }

// Error returns the server's message.
func (r Refusal) Error() string { return r.Err.Error() }

// Unwrap returns the server's error.
func (r Refusal) Unwrap() error { return r.Err }

// owns reports whether an account in the cluster was created by this import.
func (j *Job) owns(a *Account) bool {
	return j.Copied[a.Name] || (j.ID != "" && a.mark().Source == j.ID)
}

// Imports reports whether a source account is imported automatically, without an explicit request.
func (a *Account) Imports() bool { return !a.root() }

// Reconciler remembers failed statements and verified passwords between runs. The zero value is ready
// for use by one goroutine.
type Reconciler struct {
	refused   map[string]error       // errors of rejected statements, by statement text
	passwords map[string]Credentials // converted credentials, by Account.secrets
}

// Retry makes the next run try again the statements that failed in earlier runs.
func (r *Reconciler) Retry() { r.refused = nil }

// maxPasses limits how many times Run compares the accounts and executes statements to remove the
// differences. Once may not be enough, because a statement can have side effects on other grants. A
// statement that is still planned after this many passes is reported as having no effect.
const maxPasses = 8

var errNoEffect = errors.New("the statement does not have the intended effect")

// Run makes the imported accounts equal to the source's, and returns what still needs attention.
func (r *Reconciler) Run(ctx context.Context, j Job) ([]Finding, error) { return r.run(ctx, &j, nil) }

// Examine returns the findings that Run would return, without changing anything.
func Examine(ctx context.Context, j Job) ([]Finding, error) {
	t, err := readTarget(ctx, j.Cluster)
	if err != nil {
		return nil, err
	}
	return new(Reconciler).findings(&j, t, nil), nil
}

// run implements Run. The last argument lists accounts whose passwords must be copied from the
// source, even if the import did not create those accounts.
func (r *Reconciler) run(ctx context.Context, job *Job, requested map[Name]bool) ([]Finding, error) {
	if r.refused == nil {
		r.refused = map[string]error{}
	}
	for pass := 0; ; pass++ {
		t, err := readTarget(ctx, job.Cluster)
		if err != nil {
			return nil, err
		}
		j := new(*job)
		j.Source, t.unlocked = job.keepUnlocked(t)
		steps, err := r.steps(ctx, j, t, requested)
		if err != nil {
			return nil, err
		}
		pending := slices.DeleteFunc(slices.Clone(steps), func(s step) bool { return r.refused[s.text] != nil })
		if len(pending) == 0 || pass == maxPasses {
			for _, s := range pending {
				r.refused[s.text] = errNoEffect
			}
			return r.findings(j, t, steps), nil
		}
		for _, s := range pending {
			if err := j.Execute(ctx, s.text); errors.As(err, new(Refusal)) {
				r.refused[s.text] = err
			} else if err != nil {
				return nil, fmt.Errorf("change account %v: %w", s.account, err)
			}
		}
	}
}

// steps returns the planned statements for all accounts.
func (r *Reconciler) steps(ctx context.Context, j *Job, t *target, requested map[Name]bool) ([]step, error) {
	var steps []step
	dropped := maps.Clone(t.accounts)
	for i := range j.Source {
		source := &j.Source[i]
		have := t.accounts[source.Name]
		delete(dropped, source.Name)
		switch {
		case have == nil && requested[source.Name], !j.Replicated && j.manages(source, have):
			want, err := r.desired(ctx, j, t, source)
			if err != nil {
				return nil, err
			}
			steps = append(steps, t.plan(have, want)...)
		case requested[source.Name]:
			want := *have
			c, fingerprint, _ := r.credentials(j, t, source)
			want.Credentials = c
			want.Locked = source.Locked
			want.Expired = source.Expired
			want.Attribute = withMark(have.Attribute, mark{Source: have.mark().Source, Password: fingerprint})
			steps = append(steps, t.plan(have, &want)...)
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(dropped), Name.compare) {
		if !j.Replicated && j.owns(dropped[name]) {
			steps = append(steps, step{dropping, name, "DROP USER IF EXISTS " + name.quoted()})
		}
	}
	slices.SortStableFunc(steps, func(a, b step) int { return int(a.phase - b.phase) })
	return steps, nil
}

// manages reports whether the import is responsible for a source account. That is the case if the
// import has created the account in the cluster, or is going to create it.
func (j *Job) manages(source, have *Account) bool {
	if have == nil {
		return source.Imports()
	}
	return j.owns(have)
}

// desired returns the account that the cluster should have for a source account.
func (r *Reconciler) desired(ctx context.Context, j *Job, t *target, source *Account) (*Account, error) {
	want := *source
	m := mark{}
	usable := false
	want.Credentials, m.Password, usable = r.credentials(j, t, source)
	want.Locked = source.Locked || !usable
	if !j.Copied[source.Name] {
		m.Source = j.ID
	}
	want.Attribute, want.Grants = withMark(source.Attribute, m), nil
	have := t.accounts[source.Name]
	for _, g := range t.translate(source) {
		if have == nil || !have.has(g) {
			if ok, err := t.grantable(ctx, j.Cluster, g); err != nil {
				return nil, err
			} else if !ok {
				if g.Object != "" && !slices.Contains(systemSchemas, g.Schema) {
					t.dormant = append(t.dormant, fmt.Sprintf("%v (%s.%s)", source.Name, g.Schema, g.Object))
				}
				continue
			}
		}
		want.Grants = append(want.Grants, g)
	}
	return &want, nil
}

// credentials returns the credentials that let a source account log in to the cluster with the same
// password. If the credentials were converted to another authentication plugin, it also returns
// their fingerprint. If no suitable credentials are known yet, it returns noPassword and false.
func (r *Reconciler) credentials(j *Job, t *target, source *Account) (c Credentials, mark string, ok bool) {
	if t.plugins[source.Plugin] {
		return source.Credentials, "", true
	}
	if source.verifiable() && source.Hash == "" {
		return hashPassword(""), "", true
	}
	candidates := t.converted // search all converted accounts, because the account may have been renamed
	if have := t.accounts[source.Name]; have != nil && have.convertedFrom(source) {
		candidates = []*Account{have}
	}
	if source.Plugin == nativePassword && source.accepts(j.Password) {
		if _, known := r.passwords[source.secretOf(j.Password)]; !known {
			r.cachePassword(source, j.Password)
		}
	}
	for _, secret := range source.secrets() {
		c, ok = r.passwords[secret]
		if i := slices.IndexFunc(candidates, func(a *Account) bool { return a.hasFingerprint(secret) }); i >= 0 {
			c, ok = candidates[i].Credentials, true
		}
		if ok {
			return c, fingerprint(secret, c), true
		}
	}
	return noPassword, "", false
}

func (a *Account) convertedFrom(source *Account) bool {
	return slices.ContainsFunc(source.secrets(), a.hasFingerprint)
}

func (a *Account) hasFingerprint(secret string) bool {
	return strings.Contains(a.Attribute, fingerprint(secret, a.Credentials))
}

func (r *Reconciler) cachePassword(source *Account, password string) {
	if r.passwords == nil {
		r.passwords = map[string]Credentials{}
	}
	r.passwords[source.secretOf(password)] = hashPassword(password)
}

// The errors of SetPassword.
var (
	ErrNoAccount     = errors.New("the source server has no such account")
	ErrWrongPassword = errors.New("it is not the account's password on the source server")
)

// SetPassword makes the cluster accept the password that an account has on the source. If the host
// is empty, it selects all of the user's accounts that have this password. It returns the selected
// accounts.
//
// The password is verified against the source's hash. If the source stores no hash, any password is
// accepted, but only if the name identifies a single account.
func (r *Reconciler) SetPassword(ctx context.Context, j Job, name Name, password string) ([]Name, error) {
	named := slices.DeleteFunc(slices.Clone(j.Source), func(a Account) bool {
		return a.User != name.User || (name.Host != "" && !strings.EqualFold(a.Host, name.Host)) || (name.Host == "" && a.Name == restricted)
	})
	if len(named) == 0 {
		return nil, ErrNoAccount
	}
	requested := map[Name]bool{}
	for _, a := range named {
		if (a.verifiable() && a.accepts(password)) || (!a.verifiable() && len(named) == 1) {
			r.cachePassword(&a, password)
			requested[a.Name] = true
		}
	}
	if len(requested) == 0 {
		return nil, ErrWrongPassword
	}
	r.Retry()
	if _, err := r.run(ctx, &j, requested); err != nil {
		return nil, err
	}
	names := slices.SortedFunc(maps.Keys(requested), Name.compare)
	for text, err := range r.refused {
		if slices.ContainsFunc(names, func(n Name) bool { return strings.Contains(text, "USER "+n.quoted()+" IDENTIFIED") }) {
			return nil, err
		}
	}
	return names, nil
}
