package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// galera is a MariaDB Galera Cluster. A commit waits until all members have received the
// transaction in memory, and the originating member syncs it to disk.
type galera struct {
	servers
	maria mariadb
}

// mariadb is an installation of MariaDB with Galera.
type mariadb struct{ program, install, base, provider string }

func findMariaDB() (m mariadb, err error) {
	const hint = "(install it first: apt-get install mariadb-server galera-4 rsync)"
	if m.program, err = exec.LookPath("mariadbd"); err != nil {
		return m, fmt.Errorf("find MariaDB: %w %s", err, hint)
	}
	if m.install, err = exec.LookPath("mariadb-install-db"); err != nil {
		return m, fmt.Errorf("find MariaDB: %w %s", err, hint)
	}
	real, err := filepath.EvalSymlinks(m.program)
	if err != nil {
		return m, fmt.Errorf("find MariaDB: %w", err)
	}
	m.base = filepath.Dir(filepath.Dir(real))
	for _, pattern := range []string{"lib/libgalera_smm.so", "lib/galera*/libgalera_smm.so", "lib64/galera*/libgalera_smm.so"} {
		if found, _ := filepath.Glob(filepath.Join(m.base, pattern)); len(found) > 0 {
			m.provider = found[0]
			return m, nil
		}
	}
	return m, fmt.Errorf("find Galera in %s: it is not there %s", m.base, hint)
}

func (m mariadb) initialize(ctx context.Context, dir string) error {
	out, err := exec.CommandContext(ctx, m.install, "--no-defaults", "--user=root", "--basedir="+m.base,
		"--datadir="+filepath.Join(dir, "data"), "--skip-test-db").CombinedOutput()
	if err != nil {
		return fmt.Errorf("initialize MariaDB: %w: %s", err, tail(out))
	}
	return nil
}

func (m mariadb) server(optionFile string) *exec.Cmd {
	return exec.Command(m.program, "--defaults-file="+optionFile, "--basedir="+m.base)
}

func (e *environment) startGalera(ctx context.Context, label, dir string) (system, error) {
	m, err := findMariaDB()
	if err != nil {
		return nil, err
	}
	s := &galera{servers{label: label, dir: dir}, m}
	if err := s.startAll(ctx, e, dir); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// startAll starts all Galera members. The first member starts on a copy of the data set, and the
// other members get their data from the first member.
func (s *galera) startAll(ctx context.Context, e *environment, dir string) error {
	ports, err := netlab.FreePorts(loopback, 3*replicas)
	if err != nil {
		return err
	}
	if err := s.separate(e.roundTrip); err != nil {
		return err
	}
	var seeds []string
	for i := range replicas {
		at, own := filepath.Join(dir, strconv.Itoa(i+1)), ports[3*i:]
		if i == 0 {
			err = copyData(filepath.Join(at, "data"), e.mariaData)
		} else {
			err = emptyData(filepath.Join(at, "data"))
		}
		if err != nil {
			return err
		}
		if err := s.member(ctx, at, e.memoryOptions(), own, seeds); err != nil {
			return err
		}
		_, host := s.hosts(i)
		seeds = append(seeds, fmt.Sprintf("%s:%d", host, own[0]))
	}
	return nil
}

// emptyData creates an empty data directory that rsync can write to. If the benchmark runs as root,
// the rsync daemon runs as the user "nobody", so that user becomes the directory's owner.
func emptyData(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil || os.Geteuid() != 0 {
		return err
	}
	const nobody = 65534
	return os.Chown(dir, nobody, nobody)
}

// member starts a member and waits until it is in sync with the others.
func (s *galera) member(ctx context.Context, dir, options string, ports []int, seeds []string) error {
	_, host := s.hosts(len(seeds))
	options += fmt.Sprintf(`innodb_flush_log_at_trx_commit=1
innodb_autoinc_lock_mode=2
binlog_format=ROW
performance_schema=ON
max_connections=2000
max_prepared_stmt_count=1000000
wsrep_on=ON
wsrep_provider=%s
wsrep_cluster_name=bench
wsrep_cluster_address=gcomm://%s
wsrep_node_address=%[3]s
wsrep_slave_threads=4
wsrep_sst_method=rsync
wsrep_sst_receive_address=%[3]s:%[4]d
wsrep_provider_options="base_host=%[3]s;base_port=%[5]d;gmcast.listen_addr=tcp://%[3]s:%[5]d;ist.recv_addr=%[3]s:%[6]d"
`, s.maria.provider, strings.Join(seeds, ","), host, ports[1], ports[0], ports[2])
	for line := range strings.Lines(mysqld.LeanPerformanceSchemaOptions) {
		options += "loose_" + line // the prefix makes MariaDB ignore options that it does not know
	}
	if len(seeds) == 0 {
		options += "wsrep_new_cluster\n"
	}
	if err := s.run(ctx, dir, options, s.maria); err != nil {
		return err
	}
	return drill.Eventually(ctx, func() error {
		if state, err := s.status(ctx, len(s.dbs)-1, "wsrep_local_state_comment"); err != nil || state != "Synced" {
			return errors.Join(err, fmt.Errorf("member is %q", state))
		}
		return nil
	})
}

func (s *galera) status(ctx context.Context, i int, name string) (value string, err error) {
	err = s.dbs[i].QueryRowContext(ctx, "SHOW STATUS LIKE '"+name+"'").Scan(&name, &value)
	return value, err
}

func (s *galera) drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	committed := func(i int) (int, error) {
		text, err := s.status(ctx, i, "wsrep_last_committed")
		if err != nil {
			return 0, err
		}
		return strconv.Atoi(text)
	}
	all, err := committed(0)
	if err != nil {
		return err
	}
	return drill.Eventually(ctx, func() error {
		for i := range s.dbs {
			if n, err := committed(i); err != nil || n < all {
				return errors.Join(err, fmt.Errorf("member %d has committed %d of %d", i+1, n, all))
			}
		}
		return nil
	})
}
