package diagnose

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// canaries must never be in the output. A row value consists of these and of separators.
var (
	canaries   = []string{"zanzibar", "4111111111111111", "73737", "ann@example.com", "张三", "Zq8xK2", "0xDEADBEEF", "10.9.8.7", "1987-06-05"}
	separators = []string{" ", "'", "''", `"`, "`", "\n", `\`, "', ", ": ", ", ", "(", ")", " | ", "=", "\t", " the table "}
)

func rowValue(r *rand.Rand) string {
	value := ""
	for range 1 + r.IntN(4) {
		value += canaries[r.IntN(len(canaries))] + separators[r.IntN(len(separators))]
	}
	return value
}

func checkNoCanary(t *testing.T, input, output string) {
	t.Helper()
	for _, canary := range canaries {
		if strings.Contains(output, canary) {
			t.Fatalf("%q survives in %q, from %q", canary, output, input)
		}
	}
}

const recordHeader = "2026-03-01T10:00:00.000000Z 12 [ERROR] [MY-010584] [Repl] "

func TestRowValuesDoNotSurviveInLogs(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	templates := []string{
		"Error 1062 (23000): Duplicate entry '%s' for key 't.PRIMARY'",
		"Replica SQL for channel '': Error 'x' on query. Default database: 'shop'. Query: 'CREATE USER u IDENTIFIED BY '%s'', Error_code: MY-001396",
		"rows differ in shop.t at id = %s", "the key is %q", "Query (7f0c): INSERT INTO t VALUES (%s)", " 0: len 8; hex 80; asc %s;;",
		"stack_bottom = 7f thread_stack 0x100000\n #0 0x1 main\n\nQuery (7f0c): SELECT '\n #1 0x2 %s'",
	}
	for range 600 {
		message := fmt.Sprintf(templates[r.IntN(len(templates))], rowValue(r))
		message = message[:len(message)-r.IntN(2)*r.IntN(len(message))] // sometimes truncated
		checkNoCanary(t, message, filterText(message)+filterServerLog(recordHeader+message)+filterServerLog(message))
		var out strings.Builder
		log, err := telemetry.NewLogger(&out, telemetry.LogOptions{Format: []string{"text", "json"}[r.IntN(2)]})
		if err != nil {
			t.Fatal(err)
		}
		log.Warn("step failed", telemetry.KeyError, errors.New(message), "new_attribute", message, telemetry.KeyUser, message, telemetry.KeyTo, message+"x")
		filtered := filterNodeLog(out.String() + "panic: " + message)
		checkNoCanary(t, out.String(), filtered)
		if !strings.Contains(filtered, "warn  step failed  error=") {
			t.Fatalf("the record %q became %q", out.String(), filtered)
		}
	}
}

func TestFilteredTextKeepsItsCause(t *testing.T) {
	for text, want := range map[string]string{
		"Error 1062 (23000): Duplicate entry 'the master' for key 'k', Error_code: 1062": "Error 1062 (?): Duplicate entry ?, Error_code: 1062",
		"start mysqld: write option file: open /d/my.cnf: no space left on device":       "start mysqld: write option file: open ?: no space left on device",
		"the master's lease expired after 1.5s on node 2":                                "the master's lease expired after 1.5s on node 2",
		"cannot connect to 10.0.0.2:3308: connection refused":                            "cannot connect to 10.0.0.2:3308: connection refused",
		"the statement 'it' is the master":                                               "the statement ?",
	} {
		if got := filterText(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}

func TestStackTracesAreKeptWithoutData(t *testing.T) {
	const server = "2026-03-01T10:00:00Z UTC - mysqld got signal 11 ;\nstack_bottom = 7f thread_stack 0x100000\n #0 0x55d0 _Z8dispatchP3THD\n" +
		"/usr/sbin/mysqld(main+0x1d) [0x55d1]\n\nQuery (7f0c): SELECT 1\nStatus: NOT_KILLED\n"
	want := "2026-03-01T10:00:00Z UTC - mysqld got signal 11\n?\n #0 0x55d0 _Z8dispatchP3THD\n/usr/sbin/mysqld(main+0x1d) [0x55d1]\n?\n"
	if got := filterServerLog(server); got != want {
		t.Errorf("got:\n%s", got)
	}
	const node = "goroutine 7 [running]:\ngithub.com/phxsql/phxsql/wal.(*Log).Read(0xc000, {0x73737, 0x5})\n\t/src/wal/log.go:80 +0x1d\n"
	want = "goroutine 7 [running]:\ngithub.com/phxsql/phxsql/wal.(*Log).Read\n\t/src/wal/log.go:80\n"
	if got := filterNodeLog(node); got != want {
		t.Errorf("got:\n%s", got)
	}
}

// fill stores a canary in every string that v can reach, except the fields in verbatimFields. It deletes
// those from unseen.
func fill(v reflect.Value, unseen map[string]bool) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(canaries[0])
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), unseen)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), unseen)
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, unseen)
		fill(value, unseen)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Struct:
		for field, value := range v.Fields() {
			name := v.Type().String() + "." + field.Name
			if _, listed := unseen[name]; listed {
				unseen[name] = false
			} else if field.IsExported() && name != "api.Setting.Key" && name != "api.Setting.From" && name != "telemetry.EventAttr.Key" {
				fill(value, unseen)
			}
		}
	default:
	}
}

func TestUnlistedFieldsAreWithheld(t *testing.T) {
	unseen := map[string]bool{}
	for typ, fields := range verbatimFields {
		for field := range strings.FieldsSeq(fields) {
			unseen[typ+"."+field] = true
		}
	}
	var all struct {
		Status   api.Status
		Why      api.WhyResult
		Event    events.Event
		Log      api.EventsResult
		Settings api.SettingsResult
		History  api.SettingsHistory
		Summary  Summary
	}
	fill(reflect.ValueOf(&all).Elem(), unseen)
	b, err := sanitized(all, nil)
	if err != nil {
		t.Fatal(err)
	}
	checkNoCanary(t, "", string(b))
	for name, stale := range unseen {
		if stale {
			t.Errorf("verbatimFields lists %s, which does not exist", name)
		}
	}
}

func TestSecretsInConfigurationAreWithheld(t *testing.T) {
	c := config.Default()
	c.Backup.Target = "s3://bucket/x?endpoint=https://zanzibar:Zq8xK2@host"
	c.Bootstrap.RestoreFrom, c.Bootstrap.User = c.Backup.Target, "zanzibar"
	c.Engine.Options = map[string]string{
		"init_connect": "SET @k = 'zanzibar'", "authentication_ldap_simple_bind_root_pwd": "73737", "report_password": "73737",
		"sql_mode": "ANSI", "innodb_io_capacity": "2000",
	}
	values := configValues(&c)
	checkNoCanary(t, "", fmt.Sprint(values))
	for key, want := range map[string]string{
		"backup.target": "s3://?", "engine.options.sql_mode": "ANSI", "engine.options.innodb_io_capacity": "2000",
		"engine.buffer_pool_size": "128MiB", "consensus.lease": "900ms", "listen.rw": ":3306", "proxy.keep_passwords": "true",
	} {
		if values[key] != want {
			t.Errorf("%s is %q, want %q", key, values[key], want)
		}
	}
}
