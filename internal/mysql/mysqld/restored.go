package mysqld

// MarkData durably writes the marker file to a data directory that was created outside this
// package, by a server of this version. Open accepts the directory once it is moved to the server's
// data path.
func (c Config) MarkData(dir string) error { return c.writeMarker(dir, false) }
