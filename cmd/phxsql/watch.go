package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// watchOptions are the flags of a command that can refresh its output.
type watchOptions struct {
	output   format
	watch    bool
	interval time.Duration
}

func (o *watchOptions) flags(cmd *cobra.Command, interval time.Duration) {
	outputFlag(cmd, &o.output)
	cmd.Flags().BoolVarP(&o.watch, "watch", "w", false, "refresh the output until Ctrl-C")
	cmd.Flags().DurationVar(&o.interval, "interval", interval, "with --watch: refresh interval")
}

// clearScreen is the terminal control sequence that moves the cursor to the top left corner and
// erases the screen.
const clearScreen = "\x1b[H\x1b[J"

// show calls render once. With --watch, it calls render repeatedly until ctx ends, and displays any
// error in place of the output.
func (o *watchOptions) show(ctx context.Context, w io.Writer, render func(io.Writer) error) error {
	if !o.watch {
		return render(w)
	}
	if o.interval < 100*time.Millisecond {
		return hint.Usage(fmt.Sprintf("--interval is %v", o.interval), "use at least 100ms")
	}
	tick := time.NewTicker(o.interval)
	defer tick.Stop()
	terminal := isTerminal(unescaped(w))
	for {
		var screen bytes.Buffer
		if o.output != formatJSON {
			fmt.Fprintln(&screen, time.Now().Format("15:04:05"))
		}
		if err := render(&screen); ctx.Err() == nil && err != nil {
			printError(&screen, err)
		}
		if ctx.Err() != nil {
			return nil
		}
		if terminal {
			fmt.Fprint(unescaped(w), clearScreen)
		} else if o.output != formatJSON {
			fmt.Fprintln(&screen)
		}
		if _, err := screen.WriteTo(w); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}
