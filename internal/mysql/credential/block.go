package credential

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/charset"
)

// Name identifies an account. Its host is in lowercase, as in mysql.user.
type Name struct {
	User string `json:"user"`
	Host string `json:"host"`
}

// maxUserLength is the number of bytes at which the server truncates the user name of a login.
const maxUserLength = 96

// UserOf returns the user name that the server looks up for a login.
func UserOf(login *wire.Login) string {
	user := login.User
	if set := charset.ByCollation(login.CollationID()); set != nil && set.Name != "binary" && !charset.IsUTF8(login.CollationID()) {
		user, _ = set.Decode(user) // the server also looks up a name that it could not convert completely
	}
	if len(user) > 1 && strings.HasPrefix(user, "'") && strings.HasSuffix(user, "'") {
		user = user[1 : len(user)-1]
	}
	return user[:min(len(user), maxUserLength)]
}

// Tracking holds an account's FAILED_LOGIN_ATTEMPTS and PASSWORD_LOCK_TIME.
type Tracking struct {
	Attempts int `json:"attempts"`
	Days     int `json:"days"` // negative for UNBOUNDED
}

// Active reports whether failed logins can block the account.
func (t Tracking) Active() bool { return t.Attempts != 0 && t.Days != 0 }

// Block is the temporary lock of an account after too many failed logins.
type Block struct {
	Account  Name      `json:"account"`
	Tracking Tracking  `json:"tracking"`
	Until    time.Time `json:"until,omitzero"` // zero for UNBOUNDED
}

// Expired reports whether the block's time has ended.
func (b Block) Expired(now time.Time) bool { return !b.Until.IsZero() && !now.Before(b.Until) }

// Refusal returns the error that a server sends to a client at the given host.
func (b Block) Refusal(host string, now time.Time) wire.Error {
	days, remaining := "unlimited", "unlimited"
	if !b.Until.IsZero() {
		days = strconv.Itoa(b.Tracking.Days)
		left := int(math.Ceil(b.Until.Sub(now).Hours() / 24))
		remaining = strconv.Itoa(min(max(left, 1), b.Tracking.Days))
	}
	return wire.Error{Code: wire.CodeAccountBlocked, State: "HY000", Message: fmt.Sprintf(
		"Access denied for user '%s'@'%s'. Account is blocked for %s day(s) (%s day(s) remaining) due to %d consecutive failed logins.",
		b.Account.User, host, days, remaining, b.Tracking.Attempts)}
}

var remainingDays = regexp.MustCompile(`\((\d{1,5}) day\(s\) remaining\) due to \d+ consecutive failed logins\.$`)

// RemainingDays returns the remaining time that a server's refusal states, or 0.
func RemainingDays(refusal *wire.Error) int {
	match := remainingDays.FindStringSubmatch(refusal.Message)
	if match == nil {
		return 0
	}
	days, _ := strconv.Atoi(match[1]) // the pattern admits only numbers
	return days
}
