package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/keystore"
)

// decryption is one run of the command decrypt.
type decryption struct {
	dataDir, keyDir string
	keys            *keystore.Store
}

func encryptionDecryptCommand(std stdio) *cobra.Command {
	var d decryption
	cmd := &cobra.Command{
		Use:   "decrypt [FILE]",
		Short: "Print a log or saved rows that a node has encrypted",
		Long: `Print FILE or the standard input, with the text that a node has encrypted in plain form. Run it on
that node's host, as a user who can read its keys. The node may be running or stopped.

Other text is copied unchanged. So is text that is damaged or needs another node's keys; the exit
code is then 1. For the replicated log, use 'phxsql log dump'.`,
		Example: `  phxsql encryption decrypt /var/lib/phxsql/actions.log
  tail -F /var/lib/phxsql/access.log | phxsql encryption decrypt
  journalctl -a -u phxsql | phxsql encryption decrypt`,
		Args: checkArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			done := make(chan error, 1)
			go func() { done <- d.run(std, args) }() // a signal cannot interrupt its read; it ends with the process
			select {
			case err := <-done:
				return err
			case <-cmd.Context().Done():
				return cmd.Context().Err()
			}
		},
	}
	cmd.Flags().StringVar(&d.dataDir, "data-dir", "", "data directory of the node (default: that of this host's node)")
	keyDirFlag(cmd, &d.keyDir)
	return cmd
}

func (d *decryption) run(std stdio, args []string) error {
	if err := d.findKeys(); err != nil {
		return err
	}
	// A file or a pipe gets the exact bytes, because saved transactions are binary logs.
	if !isTerminal(unescaped(std.out)) {
		std.out = unescaped(std.out)
	}
	if len(args) == 0 {
		return d.copy(std.out, std.in)
	}
	f, err := os.Open(args[0])
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read
	return d.copy(std.out, f)
}

func (d *decryption) findKeys() error {
	const remedy = "name the directory of the node that wrote the text with --data-dir"
	if d.dataDir == "" {
		files, _ := new(target).files()
		if len(files) != 1 {
			return hint.Usage("this host has no node, or several", remedy)
		}
		c, err := config.LoadNode(files[0])
		if err != nil {
			return hint.Usage("this host's node was not found: "+err.Error(), remedy)
		}
		d.dataDir = c.Node.DataDir
	}
	keys, err := keystore.Find(d.dataDir, d.keyDir)
	if keys == nil {
		return cmp.Or(err, hint.Usage(d.dataDir+" is not an encrypted data directory", remedy))
	}
	d.keys = keys
	return nil
}

// copy continues after a line that cannot be decrypted, and returns the first such error at the end.
func (d *decryption) copy(w io.Writer, r io.Reader) (failure error) {
	in := bufio.NewReader(r)
	for number := 1; ; number++ {
		line, readErr := in.ReadBytes('\n')
		plain, err := d.keys.UnsealAll(line)
		if errors.Is(err, keystore.ErrKey) && d.findKeys() == nil { // the node may have rotated its keys
			plain, err = d.keys.UnsealAll(line)
		}
		if err != nil && failure == nil {
			failure = fmt.Errorf("decrypt line %d with the keys of %s: %w", number, d.dataDir, err)
		}
		if _, err := w.Write(plain); err != nil {
			return err
		}
		if errors.Is(readErr, io.EOF) {
			return failure
		}
		if readErr != nil {
			return readErr
		}
	}
}
