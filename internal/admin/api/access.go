package api

// Access is a caller's access level. Each level includes the lower ones.
type Access int

// The access levels. A client certificate issued by the cluster grants the highest level.
const (
	AccessOpen    Access = iota // needs no authentication
	AccessLook                  // read-only requests
	AccessOperate               // also operational changes, but no membership changes
	AccessMembers               // all requests, including membership changes
)

// accessRoles maps the role of an admin API token to its access level.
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
	Name string // identifies the caller in the action log
	Role Access
}
