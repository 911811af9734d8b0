package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// deployOptions holds the flags that are not fields of deploy.Options.
type deployOptions struct {
	deploy.Options
	password                    passwordSource
	set                         []string
	engine, dataDir, bufferPool string
	cert, key, clientCA         string
	backupKey, credentials      string
}

func deployCommand(io stdio) *cobra.Command {
	var o deployOptions
	cmd := &cobra.Command{
		Use:   "deploy [USER@]HOST[=ADDRESS]...",
		Short: "Install a cluster through SSH, add or replace a host, or upgrade PhxSQL",
		Long: `Make the listed hosts a cluster. If none is a member, the command creates a cluster; otherwise it adds
the others to it. It checks all hosts first, and changes none if a check fails. It never changes the
data or the configuration file of a member, and is safe to interrupt and repeat.

The command runs the system's ssh with your SSH configuration, and sudo unless you log in as root. The
hosts need systemd, and no Internet access. They reach each other at the host name that ssh uses, or at
ADDRESS. A new host takes over the configuration and the MySQL of a member.

Afterward, commands such as 'phxsql status' and 'phxsql console' work on this machine, through a file
with an admin API token in ~/.config/phxsql.`,
		Example: `  phxsql deploy db1 db2 db3 --virtual-ip 192.0.2.10
  phxsql deploy db1 db2 db3 db4 db5          # adds db4 and db5
  phxsql deploy db1 db2 db4 --replace db3    # db4 replaces the lost db3
  phxsql deploy db1 db2 db4 --upgrade        # installs this version of PhxSQL`,
		RunE: func(cmd *cobra.Command, hosts []string) error {
			o.Hosts = hosts
			return o.run(cmd.Context(), io)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.DryRun, "dry-run", false, "check the hosts and show the plan, without changing anything")
	f.StringVar(&o.Replace, "replace", "", "name or ID of the member that the new host replaces")
	f.BoolVar(&o.Upgrade, "upgrade", false, "install this version of PhxSQL on all members, and restart them in turn")
	f.StringSliceVar(&o.Witnesses, "witness", nil, "new hosts that vote, but run no MySQL")
	f.StringSliceVar(&o.Learners, "learner", nil, "new hosts that have the data, but do not vote")
	f.StringToStringVar(&o.Zones, "zone", nil, "failure domain of each new host, such as db1=east,db2=west")
	f.StringVar(&o.Series, "series", "", "MySQL series of a new cluster, such as 8.4")
	f.StringVar(&o.Tarball, "tarball", "", "file with a vendor's binary tarball of MySQL, to install instead of a download")
	f.StringVar(&o.engine, "engine", "", "directory of a MySQL or Percona Server installation on the hosts")
	f.StringVar(&o.bufferPool, "buffer-pool", "", "InnoDB buffer pool size, such as 8GiB (default: half of each host's memory)")
	f.StringVar(&o.dataDir, "data-dir", "", "data directory on the hosts (default "+config.Default().Node.DataDir+")")
	f.StringArrayVar(&o.set, "set", nil, setUsage)
	f.StringVar(&o.VirtualIP, "virtual-ip", "", "unused address in the hosts' network, which the cluster keeps on a working member")
	f.StringVar(&o.cert, "tls-cert", "", "PEM file with the certificate for clients; {host} stands for each host's name (default: from the cluster's CA)")
	f.StringVar(&o.key, "tls-key", "", "PEM file with the private key of --tls-cert")
	f.StringVar(&o.clientCA, "tls-client-ca", "", "file with the CAs that verify client certificates")
	f.StringVar(&o.BackupTarget, "backup-target", "", "directory that all hosts share, or s3:// URL, for backups")
	f.StringVar(&o.backupKey, "backup-key", "", "file on this machine with the key pair for backups; created if it does not exist")
	f.StringVar(&o.credentials, "backup-credentials", "", "AWS credentials file for the object store")
	f.StringVar(&o.User, "user", "app", `name of the first client account; "" creates none`)
	o.password.flags(cmd)
	f.StringVar(&o.Package, "package", "", "deb or rpm of this version, to install instead of copying the program")
	f.StringVar(&o.Program, "program", "", "phxsql program that the nodes run: this version for another architecture (default: this one)")
	f.StringVar(&o.SSH.Config, "ssh-config", "", "SSH configuration file, instead of ~/.ssh/config")
	cmd.MarkFlagsRequiredTogether("tls-cert", "tls-key")
	cmd.MarkFlagsRequiredTogether("backup-target", "backup-key")
	return cmd
}

func (o *deployOptions) run(ctx context.Context, io stdio) error {
	if err := o.complete(ctx, io); err != nil {
		return err
	}
	res, err := deploy.Run(ctx, o.Options)
	if err == nil && !o.DryRun {
		o.render(io.out, res)
	}
	if res.Password != "" {
		fmt.Fprintf(io.out, "The password of %s, shown only once: %s\n", o.User, res.Password)
	}
	if err == nil && !o.DryRun && !res.Status.Healthy() {
		return &exitError{exitUnhealthy}
	}
	return err
}

// complete fills in the options that have no flag of their own.
func (o *deployOptions) complete(ctx context.Context, io stdio) (err error) {
	if o.Values, err = fileValues(o.set); err != nil {
		return err
	}
	if o.Password, err = o.password.read(io.in); err != nil {
		return err
	}
	for key, value := range map[string]string{"engine.basedir": o.engine, "node.data_dir": o.dataDir, "engine.buffer_pool_size": o.bufferPool} {
		if value != "" && key != "engine.buffer_pool_size" && !filepath.IsAbs(value) {
			return hint.Usage(value+" is not an absolute path", "specify the directory as the hosts see it")
		}
		if value != "" {
			o.Values.Put(key, value)
		}
	}
	o.Files = map[string]string{}
	for key, path := range map[string]string{
		"proxy.tls_cert": o.cert, "proxy.tls_key": o.key, "proxy.tls_client_ca": o.clientCA, "backup.credentials_file": o.credentials,
	} {
		if path != "" {
			o.Files[key] = path
		}
	}
	o.Program = cmp.Or(o.Program, "/proc/self/exe")
	o.Version = buildVersion()
	o.HostArguments = deployHostName
	o.By = operatorName()
	o.Out = io.out
	o.SSH.Password = func(destination string) (string, error) {
		if !isTerminal(io.in) {
			return "", hint.Add(errors.New("sudo requires a password"), "run the command on a terminal, or allow sudo without a password")
		}
		return askPassword(ctx, io, "Password for sudo on "+destination+": ")
	}
	return o.completeBackupKey(io.out)
}

// completeBackupKey reads the key file, or arranges for its creation after the checks.
func (o *deployOptions) completeBackupKey(w io.Writer) error {
	if o.backupKey == "" {
		return nil
	}
	keys, err := archive.ReadKeys(o.backupKey)
	o.NewBackupKey = errors.Is(err, fs.ErrNotExist)
	if !o.NewBackupKey {
		public, several := keys.PublicKey()
		o.BackupKey = func() (string, error) { return public, nil }
		return cmp.Or(err, several)
	}
	o.BackupKey = func() (string, error) {
		public, err := createBackupKey(o.backupKey)
		if err == nil {
			fmt.Fprintf(w, "  no backup can be restored without %s: store it in two places outside the cluster\n", o.backupKey)
		}
		return public, err
	}
	return nil
}

// render prints the status, and how to connect.
func (o *deployOptions) render(w io.Writer, res deploy.Result) {
	fmt.Fprintln(w)
	renderStatus(w, res.Status)
	selector := ""
	if files, err := new(target).files(); err != nil || files[0] != res.Access {
		selector = " --config " + display.ShellWord(res.Access)
	}
	fmt.Fprintf(w, "\nManage the cluster from this machine:\n  phxsql status%s\n  phxsql console%[1]s\n", selector)
	master, ok := res.Status.CurrentMaster()
	if !ok {
		return
	}
	address, port, _ := net.SplitHostPort(master.RWAddr)
	where := "any member"
	if res.Status.VirtualIP != nil {
		address, where = res.Status.VirtualIP.Address, "the virtual IP"
	}
	fmt.Fprintf(w, "Connect to %s:\n  mysql -h %s -P %s -u %s -p\n", where, address, port, display.ShellWord(cmp.Or(o.User, "USER")))
	if !res.Created && o.User != "" {
		fmt.Fprintf(w, "If you do not have the password: phxsql account reset %s%s\n", display.ShellWord(o.User), selector)
	}
}

// deployHostName is the command that 'phxsql deploy' runs on each host.
const deployHostName = "deploy-host"

func deployHostCommand(io stdio) *cobra.Command {
	return &cobra.Command{
		Use: deployHostName, Short: "Serve 'phxsql deploy' on standard input and output", Hidden: true, Args: noArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			// If the session ends, the running operation must be canceled in order, and not by a signal.
			signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE, syscall.SIGHUP)
			out := unescaped(io.out)
			link.Announce(out, buildVersion())
			node := target{config: config.PackagedFile}
			host.Serve(cmd.Context(), io.in, out, host.Commands{Connect: node.connect, Init: initCluster, AwaitJoin: showProgress})
		},
	}
}
