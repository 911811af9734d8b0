package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

//go:embed clients
var clients embed.FS

// driver describes a MySQL driver under test, and the client program that uses it.
type driver struct {
	name    string
	program []string // command line; {dir} stands for the clients' directory, and {self} for this program
	env     []string
}

const java = "/usr/share/java/"

var drivers = []driver{
	{"go-sql-driver", []string{"{self}", "client"}, nil},
	{"mysql2", []string{"node", "{dir}/node.mjs"}, []string{"DRIVER=mysql2/promise"}},
	{"mariadb-node", []string{"node", "{dir}/node.mjs"}, []string{"DRIVER=mariadb"}},
	{"pymysql", []string{"/usr/bin/python3", "{dir}/python.py"}, []string{"DRIVER=pymysql"}},
	{"mysqlclient", []string{"/usr/bin/python3", "{dir}/python.py"}, []string{"DRIVER=MySQLdb"}},
	{"mysqli", []string{"php", "{dir}/mysqli.php"}, nil},
	{"pdo", []string{"php", "{dir}/pdo.php"}, nil},
	{"mariadb-java", []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp",
		"{dir}:" + java + "mariadb-java-client.jar:" + java + "HikariCP.jar:" + java + "slf4j-api.jar", "Jdbc"}, nil},
}

// modules are the npm packages that the clients need.
var modules = []string{"mysql2@3.27.0", "mariadb@3.5.6", "sequelize@6.37.8"}

const howToInstall = "apt-get install nodejs npm php-cli php-mysql python3-pymysql python3-mysqldb " +
	"python3-sqlalchemy python3-django libmariadb-java libhikaricp-java default-jdk-headless"

// prepare checks that the clients' dependencies are installed, and builds the clients in dir.
func prepare(ctx context.Context, dir string) error {
	var missing []string
	for _, test := range [][]string{
		{"node", "--version"},
		{"npm", "--version"},
		{"php", "-r", `exit(extension_loaded("mysqli") && extension_loaded("pdo_mysql") ? 0 : 1);`},
		{"/usr/bin/python3", "-c", "import pymysql, MySQLdb"},
		{"javac", "-version"},
		{"ls", java + "mariadb-java-client.jar", java + "HikariCP.jar", java + "slf4j-api.jar"},
	} {
		if out, err := exec.CommandContext(ctx, test[0], test[1:]...).CombinedOutput(); err != nil {
			missing = append(missing, fmt.Sprintf("%s: %v %s", strings.Join(test, " "), err, out))
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("drivers are missing:\n%s\non Debian: %s", strings.Join(missing, "\n"), howToInstall)
	}
	files, err := fs.Sub(clients, "clients")
	if err != nil {
		return err
	}
	if err := os.CopyFS(dir, files); err != nil {
		return err
	}
	for _, build := range [][]string{
		append([]string{"npm", "install", "--prefer-offline", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", dir}, modules...),
		{"javac", "-cp", java + "HikariCP.jar", "-d", dir, filepath.Join(dir, "Jdbc.java")},
	} {
		if out, err := exec.CommandContext(ctx, build[0], build[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", strings.Join(build, " "), err, out)
		}
	}
	return nil
}

// command returns the command that runs the client, with a timeout of one hour.
func (d driver) command(ctx context.Context, dir string, env []string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args := []string{"1h"}
	for _, a := range d.program {
		args = append(args, strings.NewReplacer("{dir}", dir, "{self}", self).Replace(a))
	}
	cmd := exec.CommandContext(ctx, "timeout", args...)
	cmd.Cancel = func() error { return ignoreGone(cmd.Process.Signal(os.Interrupt)) }
	cmd.Env = append(append(os.Environ(), "MODULES="+dir), append(env, d.env...)...)
	return cmd, nil
}

func ignoreGone(err error) error {
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}
