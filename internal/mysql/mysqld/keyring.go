package mysqld

import (
	"context"
	"strings"
)

// keyringOptions are the options with which mysqld does not start unless it has a keyring. Neither
// --validate-config nor SET GLOBAL reports that: the statement succeeds, and changes nothing.
var keyringOptions = makeSet("innodb_redo_log_encrypt innodb_undo_log_encrypt")

var refusedWithoutKeyring = refusal{
	"mysqld has no keyring, and would not start again",
	"set encryption.key_dir on every node instead; see docs/operate/encryption.md",
}

const changeBuffering = "innodb_change_buffering"

// refusalWithKeyDir returns the reason why a server with Config.KeyDir cannot have an option, if there is one.
func refusalWithKeyDir(name, value string) (r refusal, refused bool) {
	switch option := canonical(name); {
	case keyringOptions[option]:
		return refusal{"encryption.key_dir keeps this log encrypted", "remove it"}, !enables(name, value)
	case option == changeBuffering:
		return refusal{"the change buffer stores index entries of encrypted tables in plain text", "remove it"},
			!strings.EqualFold(value, "none") && value != "0"
	case option == "innodb_file_per_table":
		return refusal{"the system tablespace cannot hold encrypted tables, so CREATE TABLE would fail", "leave it on"}, !enables(name, value)
	}
	return refusal{}, false
}

// CheckKeyring returns an error if one of the options needs a keyring, and the running server has none. It also
// refuses the options that defeat the encryption of a server with Config.KeyDir.
func (o *Options) CheckKeyring(ctx context.Context, options map[string]string) error {
	for name, value := range options {
		if r, refused := refusalWithKeyDir(name, value); refused && o.cfg.KeyDir != "" {
			return r.of(name)
		}
		if !keyringOptions[canonical(name)] || !enables(name, value) {
			continue
		}
		var active bool
		err := o.QueryRow(ctx, "check the keyring", `SELECT
			EXISTS (SELECT 1 FROM performance_schema.keyring_component_status WHERE status_key = 'Component_status' AND status_value = 'Active')
			OR EXISTS (SELECT 1 FROM information_schema.plugins WHERE plugin_type = 'KEYRING' AND plugin_status = 'ACTIVE')`, &active)
		if err != nil {
			return err
		}
		if !active {
			return refusedWithoutKeyring.of(name)
		}
	}
	return nil
}
