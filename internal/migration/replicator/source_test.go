package replicator

import (
	"errors"
	"fmt"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/netlab"
)

func TestPersistedReadOnlyModeIsUndoneByRelease(t *testing.T) {
	server := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, "8.0")}})
	src, ctx := &source{server.DB}, t.Context()
	expect := func(want string) {
		t.Helper()
		var got string
		err := server.DB.QueryRowContext(ctx, `SELECT CONCAT_WS(' ', @@super_read_only,
			(SELECT variable_value FROM performance_schema.persisted_variables WHERE variable_name = 'super_read_only'))`).Scan(&got)
		if err != nil || got != want {
			t.Fatalf("the global and persisted values are %q, want %q: %v", got, want, err)
		}
	}
	if err := src.quiesce(ctx); err != nil {
		t.Fatal(err)
	}
	if notices := src.persistReadOnly(ctx, nil); notices != nil {
		t.Fatal(notices)
	}
	expect("1 ON")
	if err := src.release(ctx, State{}); err != nil {
		t.Fatal(err)
	}
	expect("0")
	if notices := src.persistReadOnly(ctx, nil); notices == nil { // as a former leader might
		t.Error("a writable source is not reported")
	}
	expect("0 OFF")

	// An operator has made the server start read-only, and has then made it writable.
	for _, want := range []bool{false, true} {
		if got, err := src.persistsReadOnly(ctx); got != want || err != nil {
			t.Fatalf("persistsReadOnly = %v, want %v: %v", got, want, err)
		}
		if _, err := server.DB.ExecContext(ctx, "SET PERSIST_ONLY super_read_only = ON"); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(src.quiesce(ctx), src.release(ctx, State{HadPersisted: true})); err != nil {
		t.Fatal(err)
	}
	expect("0 ON")
}

func TestGroupMemberIsNotFenced(t *testing.T) {
	testenv.OnlyLong(t)
	const host = "127.0.0.1" // Group Replication accepts only the address of an interface
	ports, err := netlab.FreePorts(host, 2)
	if err != nil {
		t.Fatal(err)
	}
	var servers []*mysqltest.Server
	expect := func(server int, want bool) {
		t.Helper()
		if got, err := (&source{servers[server].DB}).inGroup(t.Context()); err != nil || got != want {
			t.Fatalf("server %d is in a group: %t, %v", server, got, err)
		}
	}
	for i, port := range ports {
		s := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, "8.0")}, TCP: true, Args: []string{
			fmt.Sprint("--server-id=", i+1), "--log-bin=old", "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--performance-schema=ON",
			"--report-host=" + netlab.Loopback(),
		}})
		servers = append(servers, s)
		expect(i, false)
		s.Exec(t, "INSTALL PLUGIN group_replication SONAME 'group_replication.so'", "RESET MASTER",
			fmt.Sprintf(`SET GLOBAL group_replication_group_name = 'aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa',
				GLOBAL group_replication_ip_allowlist = '127.0.0.0/8',
				GLOBAL group_replication_local_address = '%s:%d', GLOBAL group_replication_group_seeds = '%[1]s:%[3]d',
				GLOBAL group_replication_bootstrap_group = %t`, host, port, ports[0], i == 0), "START GROUP_REPLICATION")
		expect(i, i > 0)
	}
	expect(0, true)
	servers[1].Exec(t, "STOP GROUP_REPLICATION")
	expect(1, false)
}
