package acl

import (
	"slices"
	"testing"
)

// MySQL 8.4 logs ALTER USER ... AS with an empty hash as a statement that expires the password. The
// import must avoid that form, or the password would expire on the followers but not on the master.
func TestEmptyPasswordHasSameEffectOnAllMembers(t *testing.T) {
	const head = "ALTER USER `u`@`%`"
	have := &Account{Name: Name{"u", "%"}, Credentials: noPassword}
	for _, c := range []struct {
		plugin  string
		expired bool
		then    []string
	}{
		{nativePassword, false, []string{"SET PASSWORD FOR `u`@`%` = ''"}},
		{sha2Password, true, []string{head + " PASSWORD EXPIRE"}},
		{"auth_socket", false, nil},
	} {
		got := alter(have, &Account{Name: have.Name, Credentials: Credentials{Plugin: c.plugin}, Expired: c.expired})
		if want := append([]string{head + " IDENTIFIED WITH '" + c.plugin + "'"}, c.then...); !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
