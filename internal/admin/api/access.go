package api

// Access is a caller's access level. Each level includes the lower ones.
type Access int

// The access levels. A certificate of the cluster grants all of them.
const (
	AccessOpen    Access = iota // needs no authentication
	AccessLook                  // read-only requests
	AccessOperate               // also operational changes, but no membership changes
	AccessMembers               // everything
)

// accessRoles are the roles of tokens for the admin API.
var accessRoles = map[string]Access{"look": AccessLook, "operate": AccessOperate, "members": AccessMembers}

// AccessOf returns the access level of a token role, or AccessOpen if role is not an admin API
// role.
func AccessOf(role string) Access { return accessRoles[role] }

// String returns the name of the role that has this access level.
func (a Access) String() string {
	for role, b := range accessRoles {
		if a == b {
			return role
		}
	}
	return "open"
}

// Caller is the authenticated sender of a request, with its access level.
type Caller struct {
	Name string // for the action log
	Role Access
}
