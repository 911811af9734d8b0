// Package hosting recognizes hosted MySQL services, and knows how their operators do what a stock
// server does with SET GLOBAL, an option file or KILL.
package hosting

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Service is the name of a hosted service.
type Service string

// The known services. None stands for a server that its operator manages, and for other services.
const (
	None     Service = ""
	RDS      Service = "Amazon RDS"
	Aurora   Service = "Amazon Aurora"
	CloudSQL Service = "Google Cloud SQL"
	Azure    Service = "Azure Database for MySQL"
)

// serviceUsers are the user names with which the services manage their servers. Roles that
// applications get their privileges from, such as cloudsqlsuperuser, are not among them.
var serviceUsers = strings.Fields(`
	rdsadmin rdsrepladmin rdsrepladmin_priv_checks_user rdsproxyadmin rdsgrprepladmin
	cloudsqlreplica cloudsqlreplicaindex cloudsqlimport cloudsqlexport cloudsqloneshot cloudsqlapplier cloudsqlobservabilityadmin
	cloudsqlreadonly cloudiamgroup
	azure_superuser`)

// OwnsUser reports whether a user name belongs to a hosted service, and not to its customer.
func OwnsUser(user string) bool { return slices.Contains(serviceUsers, user) }

// UsedRoutine returns the name of a service's routine that a text calls, or "". A stock server has no routines in the mysql
// schema. Aurora also has two native functions that invoke AWS Lambda.
func UsedRoutine(s *syntax.Statement) string {
	for _, r := range s.References() {
		switch {
		case r.Kind != ddl.Procedure && r.Kind != ddl.Function:
		case strings.EqualFold(r.Schema, "mysql"):
			return "mysql." + r.Name
		case r.Schema == "" && !r.Quoted && (strings.EqualFold(r.Name, "lambda_sync") || strings.EqualFold(r.Name, "lambda_async")):
			return r.Name
		}
	}
	return ""
}

// Detect returns the service that runs a server. It needs no privilege, but recognizes fewer
// servers if the account may not read the mysql schema.
func Detect(ctx context.Context, server table.Queryer) (Service, error) {
	var signs []string
	for _, query := range []string{
		"SHOW GLOBAL VARIABLES LIKE 'aurora_version'",
		"SELECT SUBSTRING_INDEX(VERSION(), '-', -1)",
		"SELECT table_name FROM information_schema.tables WHERE table_schema = 'mysql' AND table_name = 'rds_configuration'",
		"SELECT DISTINCT user FROM mysql.user WHERE user IN ('AWS_LAMBDA_ACCESS', 'cloudsqlreplica', 'cloudsqlimport', 'azure_superuser', '" +
			sqladmin.AgentUser + "')",
	} {
		rows, err := table.Strings(ctx, server, query)
		if err != nil && !wire.HasCode(err, wire.CodeTableAccessDenied, wire.CodeDatabaseAccessDenied) {
			return None, fmt.Errorf("look for signs of a hosted service: %w", err)
		}
		for _, row := range rows {
			signs = append(signs, row[0])
		}
	}
	return identify(signs), nil
}

// identify takes the names of a server's variables, tables and users, and its version's suffix.
func identify(signs []string) Service {
	has := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(signs, name) })
	}
	switch {
	case has(sqladmin.AgentUser): // a cluster may have imported a service's accounts
		return None
	case has("aurora_version"), has("rds_configuration") && has("AWS_LAMBDA_ACCESS"):
		return Aurora
	case has("rds_configuration"):
		return RDS
	case has("google", "cloudsqlreplica", "cloudsqlimport"):
		return CloudSQL
	case has("azure", "azure_superuser"):
		return Azure
	}
	return None
}

// Set returns the instruction that gives a dynamic system variable a value, which is an SQL literal.
func (s Service) Set(variable, literal string) string {
	value := cmp.Or(strings.Trim(literal, "'"), "the empty string")
	switch s {
	case RDS:
		return fmt.Sprintf("set %s to %s in the instance's DB parameter group", variable, value)
	case Aurora:
		return fmt.Sprintf("set %s to %s in the DB cluster parameter group", variable, value)
	case CloudSQL:
		return fmt.Sprintf("set the database flag %s to %s", variable, value)
	case Azure:
		return fmt.Sprintf("set the server parameter %s to %s", variable, value)
	}
	return fmt.Sprintf("SET GLOBAL %s = %s", variable, literal)
}

// SetReadOnly returns the instruction that turns read_only on.
func (s Service) SetReadOnly() string {
	if s == RDS || s == Aurora {
		return s.Set("read_only", "1")
	}
	return s.Set("read_only", "ON")
}

// EnableBinaryLog returns the instruction that turns the binary log on.
func (s Service) EnableBinaryLog() string {
	switch s {
	case RDS:
		return "turn on automated backups, with a backup retention period of at least one day"
	case Aurora:
		return s.Set("binlog_format", "ROW") + ", and reboot the writer instance"
	case CloudSQL:
		return "enable point-in-time recovery, which restarts the instance"
	case Azure:
		return s.Set("log_bin", "ON")
	}
	return "set log_bin and a server_id in its my.cnf and restart it"
}

// Kill returns the statement that ends the session of another account, with ID as a placeholder.
func (s Service) Kill() string {
	switch s {
	case RDS, Aurora:
		return "CALL mysql.rds_kill(ID)"
	case Azure:
		return "CALL mysql.az_kill(ID)"
	}
	return "KILL ID"
}
