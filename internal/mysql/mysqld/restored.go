package mysqld

// MarkData makes Open accept a data directory that was created outside this package, by durably
// writing the file phxsql.json to it. The directory must come from a server of the configured MySQL
// version. Afterward, the caller moves the directory to DIR/data (see the package comment).
func (c Config) MarkData(dir string) error { return c.writeMarker(dir, false) }
