package main

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
)

// semisync is lossless semi-synchronous replication: a commit waits for one replica. If
// semisync.durable is set, the commit waits until the replica has the transaction on disk.
// Otherwise it waits only until the replica has the transaction in memory, which is the common
// configuration.
type semisync struct{ durable bool }

const (
	replicaOptions = "replica_parallel_workers=4\nlog_replica_updates=ON\nskip_replica_start=ON\n"
	sourceSemisync = "plugin_load_add=semisync_source.so\nrpl_semi_sync_source_enabled=ON\n" +
		"rpl_semi_sync_source_timeout=18446744073709551615\nrpl_semi_sync_source_wait_point=AFTER_SYNC\n"
	replicaSemisync = "plugin_load_add=semisync_replica.so\nrpl_semi_sync_replica_enabled=ON\nsuper_read_only=ON\n"
)

func (r semisync) options(_ *servers, i int) (string, error) {
	switch {
	case i == 0:
		return replicaOptions + durable + sourceSemisync, nil
	case r.durable:
		return replicaOptions + durable + replicaSemisync + "sync_relay_log=1\n", nil
	}
	return replicaOptions + replicaSemisync + "sync_binlog=0\ninnodb_flush_log_at_trx_commit=2\n", nil
}

func (semisync) join(ctx context.Context, s *servers) error {
	_, source := s.hosts(0)
	for _, db := range s.dbs[1:] {
		if err := execAll(ctx, db,
			fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_HOST='%s', SOURCE_PORT=%d, SOURCE_USER='%s', SOURCE_PASSWORD='%s', "+
				"SOURCE_AUTO_POSITION=1, GET_SOURCE_PUBLIC_KEY=1",
				source, s.ports[0], account, secret),
			"START REPLICA"); err != nil {
			return err
		}
	}
	return drill.Eventually(ctx, func() error {
		var name string
		var n int
		if err := s.dbs[0].QueryRowContext(ctx, "SHOW STATUS LIKE 'Rpl_semi_sync_source_clients'").Scan(&name, &n); err != nil {
			return err
		}
		if n != len(s.dbs)-1 {
			return fmt.Errorf("%d semi-sync replicas are connected", n)
		}
		return nil
	})
}

// group is MySQL's Group Replication with one primary. A commit waits until a majority has received
// the transaction in memory.
type group struct{ ports []int }

func (g *group) options(s *servers, i int) (string, error) {
	if g.ports == nil {
		var err error
		if g.ports, err = netlab.FreePorts(loopback, replicas); err != nil {
			return "", err
		}
	}
	var seeds []string
	for n, p := range g.ports {
		_, host := s.hosts(n)
		seeds = append(seeds, fmt.Sprintf("%s:%d", host, p))
	}
	_, host := s.hosts(i)
	return replicaOptions + durable + fmt.Sprintf(`plugin_load_add=group_replication.so
report_host=%[1]s
group_replication_group_name=aaaaaaaa-1111-4222-8333-aaaaaaaaaaaa
group_replication_start_on_boot=OFF
group_replication_single_primary_mode=ON
group_replication_ip_allowlist=%[1]s/24
group_replication_recovery_get_public_key=ON
group_replication_local_address=%s
group_replication_group_seeds=%s
`, host, seeds[i], strings.Join(seeds, ",")), nil
}

func (g *group) join(ctx context.Context, s *servers) error {
	for i, db := range s.dbs {
		steps := []string{
			fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_USER='%s', SOURCE_PASSWORD='%s' FOR CHANNEL 'group_replication_recovery'", account, secret),
			"START GROUP_REPLICATION",
		}
		if i == 0 {
			steps = append([]string{"SET GLOBAL group_replication_bootstrap_group=ON"}, append(steps, "SET GLOBAL group_replication_bootstrap_group=OFF")...)
		}
		if err := execAll(ctx, db, steps...); err != nil {
			return err
		}
		if err := drill.Eventually(ctx, func() error {
			var n int
			err := s.dbs[0].QueryRowContext(ctx, "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE member_state = 'ONLINE'").Scan(&n)
			if err == nil && n != i+1 {
				err = fmt.Errorf("%d members are online", n)
			}
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

func execAll(ctx context.Context, db *sql.DB, statements ...string) error {
	for _, q := range statements {
		if _, err := db.ExecContext(ctx, q); err != nil {
			return fmt.Errorf("%s: %w", q, err)
		}
	}
	return nil
}
