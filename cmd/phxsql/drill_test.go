//go:build linux

package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestRepeatedDrillKeepsItsEncryption(t *testing.T) {
	for line, want := range map[string]bool{"--loopback": false, "--loopback --encrypt": true} {
		for range 2 {
			var o drillOptions
			cmd := &cobra.Command{}
			o.flags(cmd)
			if err := cmd.ParseFlags(strings.Fields(line)); err != nil {
				t.Fatal(err)
			}
			p, err := o.plan(stdio{})
			if err != nil || p.Cluster.Encrypted != want {
				t.Fatalf("%s: encrypted: %v; %v", line, p.Cluster.Encrypted, err)
			}
			line = p.Command
		}
	}
}
