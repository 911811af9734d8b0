package acl

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The cluster reserves these keys in the JSON object of an account's ATTRIBUTE clause. Under
// markKey, an import stores its own information about the account. Under patternsKey, earlier
// releases list the wildcard grants that they have expanded into grants on individual schemas.
const (
	markKey     = "phxsql_import"
	patternsKey = "phxsql_patterns"
)

// mark is the metadata that an import stores in an account's ATTRIBUTE, as in {"phxsql_import":
// {"source": "..."}}. One CREATE USER or ALTER USER statement changes both the account and this
// metadata, so the two always agree.
type mark struct {
	// Source identifies the import (Job.ID) if the account was created while that import was
	// replicating. It is empty for an account that the initial copy created.
	Source string `json:"source,omitempty"`
	// Password holds the fingerprint of the account's credentials, if they were converted to
	// another authentication plugin. Otherwise it is empty.
	Password string `json:"password,omitempty"`
	// Abandoned is true if the account is locked only because its import was aborted.
	Abandoned bool `json:"abandoned,omitempty"`
}

func (a *Account) mark() mark {
	var attribute struct {
		Mark mark `json:"phxsql_import"`
	}
	_ = json.Unmarshal([]byte(a.Attribute), &attribute) // an attribute that does not parse has no mark
	return attribute.Mark
}

// withMark returns an attribute with its mark replaced.
func withMark(attribute string, m mark) string {
	object := decode(attribute)
	delete(object, markKey)
	if m != (mark{}) {
		object[markKey] = m
	}
	return encode(object)
}

// secrets returns the keys under which Reconciler caches an account's passwords, once they have been
// hashed for an authentication plugin of the cluster: first that of the primary password, and then
// that of the secondary password, if any. For mysql_native_password, the first key is just the
// source's hash. That hash is unsalted, so accounts with the same password share the cache entry.
// The second key covers both hashes, so that it changes when either password does.
func (a *Account) secrets() []string {
	primary := a.quoted() + a.Plugin + a.Hash
	if a.Plugin == nativePassword {
		primary = a.Hash
	}
	if a.Secondary == "" {
		return []string{primary}
	}
	return []string{primary, primary + "\x00" + a.Secondary}
}

// secretOf returns the element of secrets for a password that the account accepts.
func (a *Account) secretOf(password string) string {
	if a.Secondary != "" && !(Credentials{Plugin: a.Plugin, Hash: a.Hash}).accepts(password) {
		return a.secrets()[1]
	}
	return a.secrets()[0]
}

// fingerprint returns a hash of an account's original credentials on the source server and of its
// converted credentials in the cluster. It is stored in the account's ATTRIBUTE, so that a later
// reconciliation can tell whether the password has changed on either side since the conversion. The
// converted password hash serves as the salt.
func fingerprint(secret string, converted Credentials) string {
	sum := sha256.Sum256([]byte(converted.Hash + "\x00" + secret))
	return fmt.Sprintf("%x", sum[:16])
}

func decode(attribute string) map[string]any {
	var object map[string]any
	d := json.NewDecoder(strings.NewReader(attribute))
	d.UseNumber()
	if d.Decode(&object) != nil || object == nil {
		return map[string]any{}
	}
	return object
}

func encode(object map[string]any) string {
	b, err := json.Marshal(object)
	if err != nil {
		panic(fmt.Sprintf("acl: encode an attribute: %v", err)) // cannot happen, because the value was decoded from JSON
	}
	return string(b)
}

// mergePatch returns the JSON merge patch (RFC 7396) that turns the first object into the second.
func mergePatch(have, want map[string]any) map[string]any {
	patch := map[string]any{}
	for key, v := range have {
		if v != nil && want[key] == nil {
			patch[key] = nil
		}
	}
	for key, v := range want {
		from, wasObject := have[key].(map[string]any)
		if to, isObject := v.(map[string]any); wasObject && isObject {
			if inner := mergePatch(from, to); len(inner) > 0 {
				patch[key] = inner
			}
		} else if !reflect.DeepEqual(have[key], v) {
			patch[key] = v
		}
	}
	return patch
}

func removeAttribute(account Name, key string) string {
	return "ALTER USER IF EXISTS " + account.quoted() + " ATTRIBUTE " + sqltext.Text(encode(map[string]any{key: nil}))
}

// Unmark returns the ALTER USER statements that remove a completed import's metadata from the
// ATTRIBUTE of each account, and unlock the accounts that an abort has locked.
func Unmark(ctx context.Context, cluster Queryer) ([]string, error) {
	accounts, err := Read(ctx, cluster)
	statements := unlockImported(accounts)
	for _, a := range accounts {
		if decode(a.Attribute)[markKey] != nil {
			statements = append(statements, removeAttribute(a.Name, markKey))
		}
	}
	return statements, err
}

// Created returns the accounts that an import, identified by its Job.ID, created after its initial
// copy.
func Created(ctx context.Context, cluster Queryer, id string) ([]Name, error) {
	accounts, err := Read(ctx, cluster)
	var names []Name
	for _, a := range accounts {
		if id != "" && a.mark().Source == id {
			names = append(names, a.Name)
		}
	}
	return names, err
}
