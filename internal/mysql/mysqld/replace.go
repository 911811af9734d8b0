package mysqld

import "github.com/phxsql/phxsql/internal/mysql/install"

// Replace changes Config.Install and Config.Options for all later starts. The installation must be of the same
// series, and the server must be stopped.
func (s *Server) Replace(in install.Install, options map[string]string) {
	s.work.Lock()
	defer s.work.Unlock()
	c := s.cfg
	c.Install, c.Options = in, options
	s.Options.replaced.Store(&c)
	s.plugins = pluginLink{cfg: c}
}

// Install returns the installation that runs the server.
func (s *Server) Install() install.Install { return s.Options.base().Install }

// base returns the configuration from Open, with the changes of Server.Replace.
func (o *Options) base() *Config {
	if c := o.replaced.Load(); c != nil {
		return c
	}
	return &o.cfg
}
