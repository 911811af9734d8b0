package mysqld

import "github.com/phxsql/phxsql/internal/mysql/sqladmin"

// AgentUser has moved to sqladmin.AgentUser.
const AgentUser = sqladmin.AgentUser

// CopyUser has moved to sqladmin.CopyUser.
const CopyUser = sqladmin.CopyUser

// EnableEvents has moved to sqladmin.EnableEvents.
var EnableEvents = sqladmin.EnableEvents

// Event has moved to sqladmin.Event.
type Event = sqladmin.Event

// ListEvents has moved to sqladmin.ListEvents.
var ListEvents = sqladmin.ListEvents
