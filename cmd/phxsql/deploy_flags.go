package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func (o *deployOptions) flags(cmd *cobra.Command) {
	flagGroup(cmd, "Create a cluster", o.creationFlags)
	flagGroup(cmd, "Add, replace or remove hosts", o.hostFlags)
	flagGroup(cmd, "Configure the nodes", o.nodeFlags)
	flagGroup(cmd, "Install or upgrade PhxSQL", o.programFlags)
	flagGroup(cmd, "Install or patch MySQL", o.engineFlags)
	flagGroup(cmd, "Back up", o.backupFlags)
	flagGroup(cmd, "Restore, with --key-file and --credentials-file as above", o.restoreFlags)
	flagGroup(cmd, "All tasks", o.commonFlags)
}

func (o *deployOptions) creationFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.User, "user", deploy.DefaultUser, `name of the first client account; "" creates none`)
	o.password.flags(cmd)
	f.StringVar(&o.VirtualIP, "virtual-ip", "", "unused address in the hosts' network, which the cluster keeps on a working member")
	f.StringVar(&o.dataDir, "data-dir", "", "data directory on the hosts (default "+config.Default().Node.DataDir+")")
}

func (o *deployOptions) hostFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceVar(&o.Witnesses, "witness", nil, "new hosts that vote, but run no MySQL")
	f.StringSliceVar(&o.Learners, "learner", nil, "new hosts that have the data, but do not vote")
	f.StringToStringVar(&o.Zones, "zone", map[string]string{}, "failure domain of each host, such as db1=east,db2=west")
	f.StringVar(&o.Replace, "replace", "", "name or ID of the member that the new host replaces")
	f.StringVar(&o.Remove, "remove-host", "", "host or member to remove from the cluster; its service is stopped")
	f.BoolVar(&o.Uninstall, "uninstall", false, "delete PhxSQL, its MySQL and the data from the hosts; see --delete-data")
	f.StringSliceVar(&o.DeleteData, "delete-data", nil, "hosts on which --remove-host or --uninstall may delete all data")
}

func (o *deployOptions) nodeFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.bufferPool, "buffer-pool", "", "InnoDB buffer pool size, such as 8GiB (default: half of each host's memory)")
	f.BoolVar(&o.Private, "private", false, "listen only on each host's ADDRESS and on the virtual IP")
	f.StringArrayVar(&o.set, "set", nil, "key of the configuration file, as [HOST:]KEY=VALUE; {host} and {address} are expanded; repeatable")
	f.StringArrayVar(&o.unset, "unset", nil, "[HOST:]KEY to remove from the configuration file; repeatable")
	f.StringVar(&o.cert, "tls-cert", "", "PEM file with the certificate for clients; {host} stands for each host's name (default: from the cluster's CA)")
	f.StringVar(&o.key, "tls-key", "", "PEM file with the private key of --tls-cert")
	f.StringVar(&o.clientCA, "tls-client-ca", "", "file with the CAs that verify client certificates")
}

func (o *deployOptions) programFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&o.Upgrade, "upgrade", false, "install this version of PhxSQL on all members, and restart them in turn")
	f.StringVar(&o.Package, "package", "", "deb or rpm of this version, to install instead of copying the program")
	f.StringVar(&o.Program, "program", "",
		"phxsql program that the nodes run: this version for Linux on their architecture; required on macOS (default: this one)")
}

func (o *deployOptions) engineFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.Series, "series", "", "MySQL series of a new cluster, or a later one to install on the members (default "+install.DefaultSeries+")")
	f.StringVar(&o.Tarball, "tarball", "", "file with a binary tarball of MySQL, to install instead of a download")
	f.StringVar(&o.SHA256, "sha256", "", "SHA-256 checksum that the tarball must have")
	f.StringVar(&o.engine, "engine", "", "directory of a MySQL or Percona Server installation on the hosts")
	f.BoolVar(&o.UpdateMySQL, "update-mysql", false, "install the latest build of the MySQL series, or --tarball, and restart each mysqld in turn")
	f.StringVar(&o.SaveMySQL, "save-mysql", "", "file to which the cluster's MySQL is written, for --tarball")
}

func (o *deployOptions) backupFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.BackupTarget, "backup-target", "", "directory that all hosts share, or s3:// URL, for backups")
	f.StringVar(&o.backupKey, "key-file", "", "key file for the backups, on this machine; created if it is missing, except in a restore")
	f.StringVar(&o.PublicKey, "backup-public-key", "", "public key for new backups (default: that of --key-file)")
	f.StringVar(&o.credentials, "credentials-file", "", "file with the access keys of the object store, which is copied to the hosts")
}

func (o *deployOptions) restoreFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.Restore.From, "from", "", "backup target, as the hosts see it, from which to create the cluster")
	f.Var((*nonEmpty)(&o.point.asOf), "as-of", asOfUsage)
	o.point.pointFlags(cmd)
}

func (o *deployOptions) commonFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&o.DryRun, "dry-run", false, "check the hosts and show the plan, without changing anything")
	f.StringVar(&o.File, "deployment", "",
		"file with the hosts and options; the command line takes precedence; an outdated file needs --accept with the code in the plan")
	o.point.inexactFlag(cmd)
	accept := f.Lookup("accept")
	accept.Value.(*acceptValue).others = &o.Accepted
	accept.Usage += "; " + deploy.CodePrefix + "CODE: see --deployment"
	f.StringVar(&o.Save, "save", "", "deployment file to write after the run")
	f.StringVar(&o.SSH.Config, "ssh-config", "", "SSH configuration file, instead of ~/.ssh/config")
}

// checkFlags refuses the flags that would have no effect.
func (o *deployOptions) checkFlags(flags *pflag.FlagSet) (err error) {
	for _, name := range o.Accepted {
		if !strings.HasPrefix(name, deploy.CodePrefix) || o.File == "" {
			return hint.Usage("--accept "+name+" is not valid", "it takes inexact_data, or the code that the plan of a deployment file shows")
		}
	}
	if o.point.inexact && o.Restore.From == "" {
		return hint.Usage("--accept inexact_data requires --from", "")
	}
	flags.Visit(func(f *pflag.Flag) {
		isAmong := func(names string) bool { return slices.Contains(strings.Fields(names), f.Name) }
		switch {
		case o.Uninstall && !isAmong("uninstall delete-data dry-run deployment program ssh-config accept"):
			err = hint.Usage("--uninstall and --"+f.Name+" are mutually exclusive", "")
		case f.Value.String() == "" && isAmong("remove-host from deployment save save-mysql sha256 backup-public-key as-of"):
			err = hint.Usage("--"+f.Name+" is empty", "")
		case o.Restore.From == "" && isAmong("latest at before backup cluster as-of"):
			err = hint.Usage("--"+f.Name+" requires --from", "")
		case o.Restore.From != "" && isAmong("replace remove-host upgrade update-mysql"):
			err = hint.Usage("--from and --"+f.Name+" are mutually exclusive", "")
		}
	})
	return err
}
