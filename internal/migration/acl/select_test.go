package acl

import (
	"fmt"
	"testing"
)

func TestSelectionKeepsLoginsOfExistingAccounts(t *testing.T) {
	account := func(user, host string, grants ...Grant) Account {
		return Account{Name: Name{user, host}, Grants: sorted(grants), Patterns: true}
	}
	on := func(schema string) Grant { return Grant{Level: Schema, Schema: schema, Privilege: "SELECT"} }
	role := func(name string) Grant { return Grant{Level: Role, Role: Name{name, "%"}} }
	s := Selection{Schemas: []string{"blog"}, Definers: []Name{{"owner", "%"}}, Existing: []Name{{"web", "%"}}}
	selected, shadowing, global := s.Split([]Account{
		account("", "10.%", on("blog")),
		account("backup", "%", Grant{Privilege: "SELECT"}),
		account("columns", "%", Grant{Level: Table, Schema: "blog", Object: "t", Column: "c", Privilege: "SELECT"}),
		account("editor", "%", on("bl%")),
		account("extra", "%", on("shop")),
		account("joe", "%", role("editor"), role("extra")),
		account("owner", "%", Grant{Privilege: "SELECT"}),
		account("shopper", "%", role("extra")),
		account("web", "%", on("blog")),
		account("web", "10.%", on("blog")),
	})
	var names []Name
	for _, a := range selected {
		names = append(names, a.Name)
	}
	const want = "[columns@% editor@% extra@% joe@% owner@% web@%] [@10.% web@10.%] [backup@%]"
	if got := fmt.Sprint(names, shadowing, global); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAccountsThatReachOtherDatabasesAreFound(t *testing.T) {
	account := func(user string, grants ...Grant) Account {
		blog := Grant{Level: Schema, Schema: "blog", Privilege: "SELECT"}
		return Account{Name: Name{user, "%"}, Grants: sorted(append(grants, blog)), Patterns: true}
	}
	s := Selection{Schemas: []string{"blog"}, Existing: []Name{{"rw", "%"}}}
	got := s.Reaching([]Account{
		account("global", Grant{Privilege: "DELETE"}),
		account("member", Grant{Level: Role, Role: Name{"rw", "%"}}),
		account("monitor", Grant{Privilege: "PROCESS"}),
		account("other", Grant{Level: Schema, Schema: "wiki", Privilege: "SELECT"}),
		account("pattern", Grant{Level: Schema, Schema: "sh%", Privilege: "SELECT"}),
		account("rw"),
		account("table", Grant{Level: Table, Schema: "shop", Object: "orders", Privilege: "SELECT"}),
	}, []string{"shop"})
	if want := "[global@% member@% pattern@% table@%]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
