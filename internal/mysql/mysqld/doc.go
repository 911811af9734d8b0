// Package mysqld supervises one MySQL server process, and manages its files.
//
// It initializes or clones a data directory, writes the option file, and starts and stops the
// server. Each start rolls back the transactions that never got a semi-sync acknowledgement. The
// type Server also provides the components of the packages sqladmin and account, which do not
// import this package. The caller decides when to start, promote or kill the server; this package
// has no access to the replicated log.
//
// Invariants:
//   - Every start replaces the binary logs with an empty one that is marked as in use. Crash
//     recovery then rolls back every prepared transaction, and @@gtid_executed matches the storage
//     engine's data exactly.
//   - A started server is super_read_only, has replication stopped, and is reachable only through
//     its Unix socket and, if Config.Clients is set, a loopback address.
//   - The server never outlives its supervisor: the kernel kills it when the supervisor's process
//     exits, and an orphan is killed before the next start. A lock on the directory excludes a
//     second supervisor.
//   - Only Shutdown sends SIGTERM, which would release commits that are waiting for an
//     acknowledgement.
//
// The server's directory (Config.Dir) contains:
//
//	DIR/lock           held while a supervisor is open
//	DIR/agent.secret   password of the agent's account, mode 0600
//	DIR/init.cnf       option file for initialization
//	DIR/my.cnf         option file of the running server, written at every start
//	DIR/accounts.sql   creates the agent's account at every start, mode 0600
//	DIR/error.log      the server's error log; error.log.1 is the previous one
//	DIR/zone.tzif      the server's time zone, written at a start if the machine lacks its file
//	DIR/mysqld.pid     written by the server
//	DIR/mysqld.sock    the server's Unix socket
//	DIR/plugins        the server's plugin_dir: a link to the installation's, or to DIR/plugins.runtime
//	DIR/plugins.keyring  with Config.KeyDir, links to the installation, and the keyring's configuration
//	DIR/keyring.json   with Config.KeyDir, fingerprints of the keys that the data needs
//	DIR/keyring.*      with Config.KeyDir, further files of package keyring
//	DIR/data           the data directory; DIR/data.new during initialization
//	DIR/data.copy      a clone of another server, while it is being received
//	DIR/data.old       the data that a clone replaced, until the clone is verified
//	DIR/data.old.TIME  diverged data from an earlier rebuild; never removed automatically
//	DIR/data.refused   replacement data that was found to be wrong, kept for inspection
//	DIR/data.drop      a data directory that is being deleted
//	DIR/load           the server's replica_load_tmpdir, emptied at every start
//	DIR/tmp            the server's default tmpdir
//	DIR/tmp.innodb     with Config.KeyDir and the option tmpdir, a link to the temporary tablespaces
package mysqld
