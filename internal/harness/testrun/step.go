package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
)

// runStep runs a command that is no Go test, unless it has passed with the same inputs. Each of the names is a path in
// the tree, or else a program. The program phxsql and the MySQL build are inputs of every step.
func runStep(ctx context.Context, opt options, out io.Writer, names, command []string) (passed bool, err error) {
	r, err := newRunner(ctx, opt, out)
	if err != nil {
		return false, err
	}
	inputs, err := r.stepInputs(names)
	if err != nil {
		return false, err
	}
	c, err := r.listPackages(ctx, false)
	if err != nil {
		return false, err
	}
	product, err := c.product()
	if err != nil {
		return false, err
	}
	mysql, err := r.engine(ctx, r.out)
	if err != nil {
		return false, err
	}
	key := recordKey{subject: hash(command...), inputs: hash(r.setting, product.key, mysql, fmt.Sprint(inputs))}
	if _, ok := r.findPass(key); ok && r.reuse {
		fmt.Fprintf(out, "reused  %s\n", strings.Join(command, " "))
		return true, nil
	}
	if err := r.records.forget(key); err != nil {
		return false, err
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = r.root
	cmd.Stdout, cmd.Stderr = out, out
	err = r.runProcess(ctx, cmd, command[0])
	if errors.As(err, new(*exec.ExitError)) {
		return false, nil // the command has printed the reason
	}
	if err != nil {
		return false, err
	}
	r.recordPass(key, pass{}, product.sources, inputs)
	return true, nil
}

func (r *runner) stepInputs(names []string) ([]input, error) {
	var inputs []input
	for _, name := range names {
		if _, ok := r.tree.entries[filepath.Clean(name)]; ok {
			inputs = append(inputs, input{inputSource, filepath.Clean(name)})
			continue
		}
		program, err := exec.LookPath(name)
		if err != nil {
			return nil, fmt.Errorf("find an input of the step: %w", err)
		}
		inputs = append(inputs, input{inputProgram, program})
	}
	return inputs, nil
}
