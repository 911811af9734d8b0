package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

const redoLogKey = "engine.options.innodb_redo_log_capacity"

// splitAddress is the value of listen.split that setup chooses.
const splitAddress = ":3305"

// engineKeys do not apply to a witness, which runs no MySQL.
var engineKeys = []string{basedirKey, config.BufferPoolKey, redoLogKey}

var listenKeys = []string{"listen.rw", "listen.ro", "listen.split", "listen.peer", "listen.admin"}

var defaultValues = sync.OnceValue(func() config.Values {
	values, _ := config.ValuesOf([]byte(config.Sample)) // the sample is valid
	return values
})

// textOf returns a value of config.Values without its quotes.
func textOf(value string) string {
	if text, err := strconv.Unquote(value); err == nil {
		return text
	}
	return value
}

// applied returns the keys of a file after changes, in which an empty value removes its key.
func applied(values, changes config.Values) config.Values {
	result := config.Values{}
	maps.Copy(result, values)
	maps.Copy(result, changes)
	maps.DeleteFunc(result, func(_, value string) bool { return value == "" })
	return result
}

// expand replaces the placeholders. Before a port, an IPv6 address gets its brackets.
func (m *machine) expand(text string) string {
	return strings.NewReplacer(
		addressPlaceholder+":", net.JoinHostPort(m.address, ""), addressPlaceholder, m.address,
		hostPlaceholder+":", net.JoinHostPort(m.name, ""), hostPlaceholder, m.name,
	).Replace(text)
}

// portable returns the keys of a member that differ from the defaults, with a placeholder for its address.
func portable(m *machine) config.Values {
	values := config.Values{}
	for key, value := range m.Values {
		if bound, port, _ := net.SplitHostPort(textOf(value)); bound == m.address && slices.Contains(listenKeys, key) {
			value = strconv.Quote(addressPlaceholder + ":" + port)
		}
		if value != defaultValues()[key] && key != "node.id" {
			values[key] = value
		}
	}
	return values
}

// valuesFor returns the keys that the options set on a host, which has the current ones. Unless general
// is set, it uses only the options that name the host.
func (o *Options) valuesFor(m *machine, current config.Values, general bool) config.Values {
	values := config.Values{}
	if general {
		maps.Copy(values, o.Values)
		for key := range o.Files {
			values.Put(key, host.CopyPath(key))
		}
	}
	maps.Copy(values, o.HostValues[m.name])
	if zone, ok := o.Zones[m.name]; ok {
		values.Put(zoneKey, zone)
	}
	if general && o.Private {
		all := applied(defaultValues(), applied(current, values))
		for _, key := range listenKeys {
			if bound, port, err := net.SplitHostPort(textOf(all[key])); err == nil && (bound == "" || net.ParseIP(bound).IsUnspecified()) {
				values.Put(key, addressPlaceholder+":"+port)
			}
		}
	}
	for key, value := range values {
		values[key] = m.expand(value)
	}
	return values
}

// checkValues validates the keys for a host, as far as that is possible without its file.
func (o *Options) checkValues(m *machine) error {
	values := o.valuesFor(m, nil, true)
	for key, value := range values {
		_, isSet := o.Values[key]
		switch isDirectory := key == basedirKey || key == "node.data_dir" || key == "node.log_dir" || key == config.KeyDirKey; {
		case key == "node.id", strings.HasPrefix(key, "bootstrap."):
			return hint.Usage("deploy cannot set "+key, "it chooses the members and their IDs itself")
		case value == "" && defaultValues()[key] == "" && !config.IsRemoved(key) && !strings.HasPrefix(key, config.OptionKey("")):
			return hint.Usage(key+": unknown key", "'phxsql config sample' lists the keys")
		case isDirectory && textOf(value) != "" && !filepath.IsAbs(textOf(value)):
			return hint.Usage(textOf(value)+" is not an absolute path", "specify the directory as the hosts see it")
		case key == config.KeyDirKey && unfitForKeys.MatchString(filepath.Clean(textOf(value))):
			return hint.Usage(textOf(value)+" is temporary, or closed to the service", "mount a volume for the keys, such as /mnt/keys")
		case isSet && o.Files[key] != "":
			return hint.Usage(key+" and "+fileFlags[key]+" are mutually exclusive", "")
		}
	}
	values.Put(config.VirtualIPKey, o.VirtualIP)
	if o.BackupTarget != "" {
		values.Put(backupTargetKey, o.BackupTarget)
		values.Put(publicKeyKey, config.NoKey) // the real key may not exist yet
		delete(values, config.KeyDirKey)       // it would refuse that value; the hosts check it
	}
	if faults := config.Discouraged(map[string]string{backupTargetKey: o.BackupTarget}); len(faults) > 0 {
		return faults
	}
	c, err := host.Parse(applied(config.Values{"node.id": "1"}, values))
	if err != nil {
		return err
	}
	edit := func(key string) string {
		return "delete " + key + " from " + cmp.Or(o.File, "the command line") + ", and use --unset for the hosts that have it"
	}
	if faults := config.RemovedOptions(c.Engine.Options, edit); len(faults) > 0 {
		return faults
	}
	return nil
}

// fingerprint identifies a command line that adds hosts, so that its repetition is recognized.
func (o *Options) fingerprint() string {
	return host.Checksum(fmt.Appendln(nil, o.Hosts, o.Replace, o.Witnesses, o.Learners, o.Values, o.Private, o.Files, o.Tarball))
}
