package archive

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

const (
	roleTimeout = 10 * time.Second
	// rolePause is how long to wait after a failed renewal of the temporary keys before trying
	// again. It applies only while the current keys are still valid.
	rolePause       = 10 * time.Second
	maxRoleResponse = 1 << 20
)

// role is a source of temporary access keys. Its values are comparable.
type role interface {
	// check validates the configuration without contacting a service.
	check() error
	// assume obtains new keys. The transport is that of the object store.
	assume(ctx context.Context, transport http.RoundTripper) (keys AccessKeys, expires time.Time, err error)
	// explain adds the service's address and a hint to an error of assume.
	explain(err error) error
}

// roleSession caches the temporary keys of a role, and renews them after half of their lifetime.
type roleSession struct {
	role           role
	keys           AccessKeys
	renew, expires time.Time
}

func (s *roleSession) get(ctx context.Context, r role, transport http.RoundTripper) (AccessKeys, error) {
	now := time.Now()
	if s.role == r && now.Before(s.renew) && now.Before(s.expires) {
		return s.keys, nil
	}
	if err := r.check(); err != nil {
		return AccessKeys{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, roleTimeout)
	defer cancel()
	keys, expires, err := r.assume(ctx, transport)
	switch {
	case err == nil:
		*s = roleSession{r, keys, now.Add(expires.Sub(now) / 2), expires}
	case s.role == r && time.Now().Before(s.expires):
		s.renew = time.Now().Add(rolePause)
	default:
		return AccessKeys{}, r.explain(err)
	}
	return s.keys, nil
}

func isServiceURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Host != "" && u.User == nil && (u.Scheme == "https" || u.Scheme == "http")
}
