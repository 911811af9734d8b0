package acl

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// These keys of an account's ATTRIBUTE belong to the cluster. Package mysqld maintains the second.
const (
	markKey     = "phxsql_import"
	patternsKey = "phxsql_patterns"
)

// mark is the metadata that an import stores in an account's ATTRIBUTE. It is written by the same
// statement as the change that it describes, so the two are atomic.
type mark struct {
	// Source is Job.ID if the import created the account after the initial copy.
	Source string `json:"source,omitempty"`
	// Password is the fingerprint of converted credentials.
	Password string `json:"password,omitempty"`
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
	if delete(object, markKey); m != (mark{}) {
		object[markKey] = m
	}
	return encode(object)
}

// secret identifies the password of an account on the source. With mysql_native_password, equal
// hashes mean equal passwords, even across accounts.
func (a *Account) secret() string {
	if a.Plugin == nativePassword {
		return a.Hash
	}
	return a.quoted() + a.Plugin + a.Hash
}

// fingerprint ties converted credentials to those of the source. It no longer matches when either
// changes, and it is salted with the converted hash.
func fingerprint(source *Account, converted Credentials) string {
	sum := sha256.Sum256([]byte(converted.Hash + "\x00" + source.secret()))
	return fmt.Sprintf("%x", sum[:16])
}

func decode(attribute string) map[string]any {
	var object map[string]any
	d := json.NewDecoder(strings.NewReader(attribute))
	if d.UseNumber(); d.Decode(&object) != nil || object == nil {
		return map[string]any{}
	}
	return object
}

func encode(object map[string]any) string {
	b, err := json.Marshal(object)
	if err != nil {
		panic(fmt.Sprintf("acl: encode an attribute: %v", err)) // it was decoded from JSON
	}
	return string(b)
}

// mergePatch returns the JSON merge patch (RFC 7396) that turns have into want.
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

// Unmark returns the statements that remove the marks of a completed import. A leftover mark is
// harmless.
func Unmark(ctx context.Context, cluster Queryer) ([]string, error) {
	accounts, err := Read(ctx, cluster)
	var statements []string
	for _, a := range accounts {
		if a.mark() != (mark{}) {
			statements = append(statements, removeAttribute(a.Name, markKey))
		}
	}
	return statements, err
}

// Created returns the accounts that the import with a Job.ID has created after its initial copy.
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
