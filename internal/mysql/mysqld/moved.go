package mysqld

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// Accounts has moved to account.Clients.
type Accounts = account.Clients

// AgentAccounts has moved to account.Agents.
type AgentAccounts = account.Agents

// AgentUser has moved to sqladmin.AgentUser.
const AgentUser = sqladmin.AgentUser

// CopyUser has moved to sqladmin.CopyUser.
const CopyUser = sqladmin.CopyUser

// DDLVariables has moved to sqladmin.DDLVariables.
var DDLVariables = sqladmin.DDLVariables

// EnableEvents has moved to sqladmin.EnableEvents.
var EnableEvents = sqladmin.EnableEvents

// ErrBusy has moved to sqladmin.ErrBusy.
var ErrBusy = sqladmin.ErrBusy

// Event has moved to sqladmin.Event.
type Event = sqladmin.Event

// Inspect has moved to sqladmin.Inspect.
func Inspect[T any](ctx context.Context, i *sqladmin.Inspector, f func(context.Context) (T, error)) (T, error) {
	return sqladmin.Inspect(ctx, i, f)
}

// Inspector has moved to sqladmin.Inspector.
type Inspector = sqladmin.Inspector

// Layout has moved to sqladmin.Layout.
type Layout = sqladmin.Layout

// ListEvents has moved to sqladmin.ListEvents.
var ListEvents = sqladmin.ListEvents

// ObjectText has moved to sqladmin.ObjectText.
type ObjectText = sqladmin.ObjectText

// ReadThreads has moved to sqladmin.ReadThreads.
const ReadThreads = sqladmin.ReadThreads

// SecretSize has moved to account.SecretSize.
const SecretSize = account.SecretSize

// TableHold has moved to sqladmin.TableHold.
type TableHold = sqladmin.TableHold

// TableLocks has moved to sqladmin.TableLocks.
type TableLocks = sqladmin.TableLocks
