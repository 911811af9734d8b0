package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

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

// access is the level that each route requires. Account passwords give access to the data, and a
// join token to the cluster secret, so their routes require the highest level.
var access = map[string]Access{
	"GET /healthz":  AccessOpen,
	"GET /primary":  AccessOpen,
	"GET /replica":  AccessOpen,
	"GET /metrics":  AccessOpen, // AccessLook if ServerOptions.OpenMetrics returns false
	"GET /console/": AccessOpen, // static files
	"POST /v1/join": AccessOpen, // the handler requires a join token

	"GET /livez":        AccessOpen,
	"GET /readyz":       AccessOpen,
	"GET /v1/discovery": AccessOpen, // the handler accepts any certificate derived from the cluster secret

	"GET /v1/status":          AccessLook,
	"GET /v1/events":          AccessLook,
	"GET /v1/why":             AccessLook,
	"GET /v1/log":             AccessLook,
	"GET /v1/config":          AccessLook,
	"GET /v1/config/history":  AccessLook,
	"GET /v1/accounts":        AccessLook,
	"GET /v1/sessions":        AccessLook, // without statements
	"GET /v1/sessions/active": AccessLook, // without literals
	"GET /v1/history":         AccessLook,
	"GET /v1/top":             AccessLook,
	"GET /v1/caller":          AccessLook,
	"GET /v1/readers":         AccessLook,
	"GET /v1/backups":         AccessLook,
	"GET /v1/members/engines": AccessLook,
	"GET /v1/follow":          AccessLook,
	"GET /v1/tokens":          AccessLook,

	"POST /v1/audit":           AccessOperate,
	"POST /v1/switchover":      AccessOperate,
	"POST /v1/read-only":       AccessOperate,
	"POST /v1/pause":           AccessOperate,
	"POST /v1/members/restart": AccessOperate,
	"POST /v1/members/series":  AccessOperate,
	"POST /v1/config/change":   AccessOperate,
	"POST /v1/sessions/end":    AccessOperate,
	"POST /v1/backups/now":     AccessOperate,
	"POST /v1/readers/keep":    AccessOperate,
	"POST /v1/readers/forget":  AccessOperate,
	"POST /v1/backups/verify":  AccessOperate,

	"GET /v1/log/find": AccessMembers, // exposes row data
	"POST /v1/undo":    AccessMembers,

	"POST /v1/failback":        AccessMembers,
	"POST /v1/promote":         AccessMembers,
	"POST /v1/init":            AccessMembers,
	"POST /v1/members/add":     AccessMembers,
	"POST /v1/members/remove":  AccessMembers,
	"POST /v1/members/role":    AccessMembers,
	"POST /v1/members/set":     AccessMembers,
	"POST /v1/accounts/reset":  AccessMembers,
	"POST /v1/accounts/rotate": AccessMembers,
	"POST /v1/tokens":          AccessMembers,
	"POST /v1/tokens/revoke":   AccessMembers,
	"POST /v1/copy":            AccessMembers,
	"POST /v1/follow/start":    AccessMembers,
	"POST /v1/follow/finish":   AccessMembers,
	"POST /v1/follow/resume":   AccessMembers,
	"POST /v1/follow/abort":    AccessMembers,
}

// Caller is the authenticated sender of a request, with its access level.
type Caller struct {
	Name string // for the action log
	Role Access
}

func (c Caller) forbidden(need Access) error {
	return &Error{Status: http.StatusForbidden, Problem: Problem{
		"not_allowed", fmt.Sprintf("this requires the role %v, but %s has %v", need, c.Name, c.Role),
		"'phxsql token create --role " + need.String() + "' creates a token with that role"}}
}

// Guard is a node that verifies admin API tokens.
type Guard interface {
	// Bearer returns the owner of a token, or the reason for which it is refused.
	Bearer(token string) (Caller, error)
}

type callerKey struct{}

// requireAccess wraps h so that it serves only callers with at least the given access level.
func (s *Server) requireAccess(need Access, h http.HandlerFunc) http.HandlerFunc {
	if need == AccessOpen {
		return h
	}
	return func(w http.ResponseWriter, r *http.Request) {
		c, err := s.caller(r)
		if a, ok := r.Context().Value(actionKey{}).(*Action); ok {
			a.Certificate = c.Name
		}
		switch {
		case err != nil:
			w.Header().Set("WWW-Authenticate", "Bearer")
			w.Header().Set("Connection", "close") // a new connection may present a valid certificate
		case c.Role < need:
			err = c.forbidden(need)
		}
		if err != nil {
			s.fail(w, r, err)
			return
		}
		h(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, c)))
	}
}

// caller authenticates a request by its client certificate, which proves cluster membership, or by
// a bearer token, which is accepted only over TLS.
func (s *Server) caller(r *http.Request) (Caller, error) {
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		if s.o.Vouch != nil {
			if err := s.o.Vouch(r.TLS); err != nil {
				return Caller{}, err
			}
		}
		return Caller{r.TLS.VerifiedChains[0][0].Subject.CommonName, AccessMembers}, nil
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	guard, ok := s.o.Node.(Guard)
	if r.TLS == nil || !ok || !strings.EqualFold(scheme, "Bearer") {
		return Caller{}, Unauthenticated("unauthenticated", "this route requires a cluster certificate or a token",
			"use the phxsql command with --config, which derives a certificate from the cluster secret, or with --token-file and a token from 'phxsql token create --role look'")
	}
	return guard.Bearer(strings.TrimSpace(token))
}
