package mysqld

import (
	"context"
	"time"
)

// setOption changes an option of the running server.
func (o *Options) setOption(ctx context.Context, name, value string, set bool) error {
	if name == "default_time_zone" || name == "init_connect" {
		o.loginChanged.Store(new(time.Now().Add(time.Hour))) // the change can take effect at any moment
		defer func() { o.loginChanged.Store(new(time.Now())) }()
	}
	assignment, args := o.assignment(name, value, set)
	return o.variables.ChangeGlobal(ctx, name, func() error { return o.Exec(ctx, "change option "+name, "SET "+assignment, args...) })
}

// LoginOptionsChanged returns when Apply last changed the time zone of new sessions or init_connect.
// The time is zero if it never has, and in the future while a change is under way.
func (o *Options) LoginOptionsChanged() time.Time {
	if at := o.loginChanged.Load(); at != nil {
		return *at
	}
	return time.Time{}
}
