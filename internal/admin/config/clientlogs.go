package config

import "fmt"

// AccessLogKey is the setting that enables the access log.
const AccessLogKey = "access_log.enabled"

// SlowLog configures the cluster's slow query log.
type SlowLog struct {
	Enabled bool `toml:"enabled" scope:"cluster"`
	// MaxSize is the disk space for the log's files on each node.
	MaxSize Size `toml:"max_size" scope:"cluster"`
}

// AccessLog configures the log of logins, DDL, account statements and denials.
type AccessLog struct {
	Enabled bool `toml:"enabled" scope:"cluster"`
	// Writes adds the statements that change rows or commit.
	Writes bool `toml:"writes" scope:"cluster"`
	// MaxSize is the disk space for the log's files on each node.
	MaxSize Size `toml:"max_size" scope:"cluster"`
}

func (c *Config) checkClientLogs(k *checker) {
	const least, most Size = 2 << 20, 4 << 30
	check := func(key string, size Size) {
		k.add(size >= least && size <= most, key, fmt.Sprintf("is %v, must be between %v and %v", size, least, most), "")
	}
	check("slow_log.max_size", c.SlowLog.MaxSize)
	check("access_log.max_size", c.AccessLog.MaxSize)
}
