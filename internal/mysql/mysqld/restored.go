package mysqld

// MarkData makes a folder of data, which a server of this version has made, one of ours, durably.
// Open then takes them for the server's when they lie in the place of its data.
func (c Config) MarkData(dir string) error { return c.writeMarker(dir, false) }
