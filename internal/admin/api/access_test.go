package api

import "testing"

// The node that receives a token request must convert the role's display name ("viewer") to its
// stored name ("look"). The leader, which creates the token, may run an earlier release that does
// not know the display name. Such a leader would create a token without any access.
func TestTokenRequestConvertsRoleToLegacyName(t *testing.T) {
	for role, want := range map[string]string{
		"viewer": "look", "operator": "operate", "admin": "members", "look": "look", "operate": "operate", "members": "members",
		"": "", "voter": "voter", "open": "open",
	} {
		req := TokenRequest{Role: role}
		if err := req.check(); err != nil || req.Role != want || AccessOf(role) != AccessOf(want) {
			t.Errorf("%q became %q with access %v: %v", role, req.Role, AccessOf(role), err)
		}
	}
}
