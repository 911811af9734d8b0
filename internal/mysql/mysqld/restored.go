package mysqld

// MarkData durably writes the marker to a data directory that a server of this version created.
// Open then accepts that directory once it is moved to the server's data path.
func (c Config) MarkData(dir string) error { return c.writeMarker(dir, false) }
