package migrate

// Supported returns an error if the source server rules out the import, whichever findings are
// accepted.
func (i *Import) Supported() error { return i.src.Supports(i.CopyOnly) }
