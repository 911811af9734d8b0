package api

import (
	"cmp"
	"context"
	"reflect"

	"github.com/phxsql/phxsql/internal/platform/display"
)

// Access is a caller's access level. Each level includes the lower ones.
type Access int

// The access levels. A client certificate issued by the cluster grants the highest level.
const (
	AccessOpen     Access = iota // needs no authentication
	AccessViewer                 // read-only requests
	AccessOperator               // also operational changes, but no membership changes
	AccessAdmin                  // all requests, including membership changes
)

// accessRoles lists the two names of each token role. The display name, such as "viewer", is shown
// to users. The stored name, such as "look", is used in storage and between members. Both names are accepted as input.
var accessRoles = map[Access]struct{ name, stored string }{
	AccessViewer:   {"viewer", "look"},
	AccessOperator: {"operator", "operate"},
	AccessAdmin:    {"admin", "members"},
}

// AccessOf returns the access level of a token role, given either of its names. It returns
// AccessOpen if role is not an admin API role.
func AccessOf(role string) Access {
	for a, r := range accessRoles {
		if role == r.name || role == r.stored {
			return a
		}
	}
	return AccessOpen
}

// String returns the name of the role that has this access level, for messages and listings.
func (a Access) String() string { return cmp.Or(accessRoles[a].name, "open") }

// Stored returns the name by which the role is stored, sent to other members and reported in JSON.
func (a Access) Stored() string { return cmp.Or(accessRoles[a].stored, "open") }

// StoredRole converts an admin API role to its stored name, such as "viewer" to "look". Other
// roles, such as a join token's "voter", are returned unchanged.
func StoredRole(role string) string { return cmp.Or(accessRoles[AccessOf(role)].stored, role) }

// DisplayRole converts an admin API role to its display name, such as "look" to "viewer". Other
// roles, such as a join token's "voter", are returned unchanged.
func DisplayRole(role string) string { return cmp.Or(AccessName(role), role) }

// AccessName returns the display name of an admin API role, and "" for any other role.
func AccessName(role string) string { return accessRoles[AccessOf(role)].name }

// Caller is the authenticated sender of a request, with its access level.
type Caller struct {
	Name  string // identifies the caller in the action log
	Role  Access
	Token string // the ID of its token; empty for a certificate
}

// Sign makes the caller the author of a request, which is a pointer to a struct. The field By is self-reported,
// so a token's name is appended to it. A certificate does not name a person, and is only the default.
func (c Caller) Sign(request any) {
	if r, ok := request.(*TokenRequest); ok {
		r.Creator = c.Token
	}
	switch by := reflect.ValueOf(request).Elem().FieldByName("By"); {
	case by.Kind() != reflect.String:
	case by.String() == "":
		by.SetString(c.Name)
	case c.Token != "":
		suffix := " (" + c.Name + ")"
		by.SetString(display.Prefix(by.String(), MaxBy-len(suffix)) + suffix)
	}
}

type authorKey struct{}

// WithAuthor returns a context that names the author of a request whose body has no field By. The self-reported name
// is signed as in Sign.
func (c Caller) WithAuthor(ctx context.Context, selfReported string) context.Context {
	author := struct{ By string }{display.Prefix(selfReported, MaxBy)}
	c.Sign(&author)
	return context.WithValue(ctx, authorKey{}, author.By)
}

// AuthorOf returns the name that WithAuthor has stored, or "".
func AuthorOf(ctx context.Context) string {
	by, _ := ctx.Value(authorKey{}).(string)
	return by
}
