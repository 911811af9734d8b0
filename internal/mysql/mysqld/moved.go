package mysqld

import "github.com/phxsql/phxsql/internal/mysql/sqladmin"

// Event has moved to sqladmin.Event.
type Event = sqladmin.Event

// ListEvents has moved to sqladmin.ListEvents.
var ListEvents = sqladmin.ListEvents
