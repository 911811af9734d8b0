package mysqld

// MarkData durably writes the marker file to a data directory that was created outside this
// package. The directory must come from a server of the configured MySQL version. Open accepts the
// marked directory once it is moved to the server's data path.
func (c Config) MarkData(dir string) error { return c.writeMarker(dir, false) }
