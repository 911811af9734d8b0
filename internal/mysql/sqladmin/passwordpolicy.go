package sqladmin

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// MySQL's component validate_password is enforced only while the server accepts writes. On a
// replica, it could stop replication, because it also checks the accounts that the applier creates.
// For example, it would reject an account without a password that the master had accepted under an
// earlier policy. A former master and its clones keep the component installed, but configure it to
// accept every password.

// PasswordPolicy holds the variables of validate_password, by name without the component's prefix.
// The values are spelled as the server shows them.
type PasswordPolicy map[string]string

const (
	passwordComponent = "'file://component_validate_password'"
	passwordPrefix    = "validate_password."
	// promotionPolicyTimeout limits how long the password policy can delay a promotion.
	promotionPolicyTimeout = time.Second
)

// anyPassword is the policy that accepts every password.
var anyPassword = PasswordPolicy{
	"policy": "LOW", "length": "0", "mixed_case_count": "0", "number_count": "0", "special_char_count": "0",
	"check_user_name": "OFF", "changed_characters_percentage": "0",
}

// statement returns the SET statement for the policy. It assigns validate_password.length last,
// after the required counts of digits and other characters. The server raises the length to a
// minimum that it computes from these counts, and must not use the old counts for that.
func (p PasswordPolicy) statement() string {
	var assignments []string
	for _, name := range append(slices.DeleteFunc(slices.Sorted(maps.Keys(p)), func(n string) bool { return n == "length" }), "length") {
		assignments = append(assignments, "GLOBAL "+passwordPrefix+name+" = "+p[name])
	}
	return "SET " + strings.Join(assignments, ", ")
}

// AcceptAnyPassword returns statements for the server's init_file. If the component
// validate_password is installed, they configure it to accept every password.
func AcceptAnyPassword() []string {
	return []string{
		"SET @phxsql = IF(EXISTS (SELECT 1 FROM performance_schema.global_variables WHERE variable_name = '" + passwordPrefix + "length'), " +
			sqltext.Text(anyPassword.statement()) + ", 'DO 0')",
		"PREPARE phxsql FROM @phxsql", "EXECUTE phxsql", "DEALLOCATE PREPARE phxsql",
	}
}

// passwordValidation is the state of a server's password policy.
type passwordValidation struct {
	wanted atomic.Pointer[PasswordPolicy]

	mu        sync.Mutex // serializes changes on the server, and guards the fields below
	enforced  bool       // the server may be rejecting passwords
	suspended int        // number of running calls of WithoutPasswordPolicy
}

// SetPasswordPolicy sets the policy that ApplyPasswordPolicy puts into effect. A nil policy disables
// password validation.
func (c *Client) SetPasswordPolicy(p PasswordPolicy) { c.passwords.wanted.Store(&p) }

// ApplyPasswordPolicy installs, configures or uninstalls the component on a server that accepts
// writes. It does nothing on a read-only server, and writes nothing to the binary log.
func (c *Client) ApplyPasswordPolicy(ctx context.Context) error {
	v := &c.passwords
	v.mu.Lock()
	defer v.mu.Unlock()
	var want PasswordPolicy
	if p := v.wanted.Load(); p != nil {
		want = *p
	}
	if (want == nil && !v.enforced) || v.suspended > 0 {
		return nil
	}
	if readOnly, err := c.AnyReadOnly(ctx); err != nil || readOnly {
		return err
	}
	have, err := c.passwordPolicy(ctx)
	if err != nil {
		return err
	}
	if want == nil {
		if len(have) > 0 {
			err = c.changeComponent(ctx, "UNINSTALL")
		}
		v.enforced = err != nil
		return err
	}
	v.enforced = true
	if len(have) == 0 {
		err = c.changeComponent(ctx, "INSTALL")
	}
	if err != nil || maps.Equal(have, want) {
		return err
	}
	return c.Exec(ctx, "set the password policy", want.statement())
}

// passwordPolicy returns the server's policy, which is empty if the component is not installed.
func (c *Client) passwordPolicy(ctx context.Context) (PasswordPolicy, error) {
	var names []string
	for name := range anyPassword {
		names = append(names, passwordPrefix+name)
	}
	values, err := ReadVariables(ctx, c.db, "SELECT variable_name, variable_value FROM performance_schema.global_variables WHERE variable_name", names)
	p := PasswordPolicy{}
	for name, value := range values {
		p[strings.TrimPrefix(name, passwordPrefix)] = value
	}
	return p, err
}

// changeComponent runs INSTALL COMPONENT or UNINSTALL COMPONENT.
func (c *Client) changeComponent(ctx context.Context, verb string) error {
	conn, end, err := c.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	for _, statement := range []string{ShortLockWait, "SET SESSION sql_log_bin = 0", verb + " COMPONENT " + passwordComponent} {
		if err := ExecOn(ctx, conn, strings.ToLower(verb)+" validate_password", statement); err != nil {
			return err
		}
	}
	return nil
}

// enforcePasswordPolicy applies the policy to a server that has just become writable. A failure is
// only logged, so that it cannot prevent a promotion.
func (c *Client) enforcePasswordPolicy(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, promotionPolicyTimeout)
	defer cancel()
	if err := c.ApplyPasswordPolicy(ctx); err != nil {
		c.cfg.Logger.Warn("password policy not enforced yet", telemetry.KeyError, err)
	}
}

// RelaxPasswordPolicy makes the server accept every password. The policy is enforced again when
// ApplyPasswordPolicy is called while the server is writable.
func (c *Client) RelaxPasswordPolicy(ctx context.Context) error {
	v := &c.passwords
	v.mu.Lock()
	defer v.mu.Unlock()
	err := c.Exec(ctx, "suspend the password policy", anyPassword.statement())
	absent := wire.HasCode(err, wire.CodeUnknownVariable) || (!v.enforced && wire.IsServerError(err)) // the component is not installed
	if err != nil && !absent {
		return err
	}
	v.enforced = false
	return nil
}

// WithoutPasswordPolicy calls f while the server accepts every password. It is meant for passwords
// that the node generates, or that an operator sets through the admin API.
func (c *Client) WithoutPasswordPolicy(ctx context.Context, f func() error) error {
	suspend := func(n int) {
		c.passwords.mu.Lock()
		defer c.passwords.mu.Unlock()
		c.passwords.suspended += n
	}
	suspend(1)
	err := c.RelaxPasswordPolicy(ctx)
	if err == nil {
		err = f()
	}
	suspend(-1)
	c.enforcePasswordPolicy(context.WithoutCancel(ctx))
	return err
}
