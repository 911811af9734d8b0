package install

// SameProgram reports whether two installations had the same mysqld file when they were found. An update of a package,
// and a download with newer libraries, have another file even if the release is the same.
func (in Install) SameProgram(other Install) bool { return in.file.inode == other.file.inode }
