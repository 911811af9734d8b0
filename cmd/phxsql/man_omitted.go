//go:build !manpage

package main

import "github.com/spf13/cobra"

// addManCommand does nothing, so that the program does not link the generator of the manual page.
func addManCommand(*cobra.Command, stdio) {}
