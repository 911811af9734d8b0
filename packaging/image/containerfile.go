package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// readConfig returns the image configuration that the last stage of a Containerfile defines. It
// refuses all but the simplest forms: one line for each instruction, without quotes or variables.
func readConfig(path string) (v1.Config, error) {
	c := v1.Config{ExposedPorts: map[string]struct{}{}, Volumes: map[string]struct{}{}, Labels: map[string]string{}}
	text, err := os.ReadFile(path)
	if err != nil {
		return c, err
	}
	_, stage, found := strings.Cut(string(text), "\nFROM scratch\nCOPY --from=build /image/ /\n")
	if !found {
		return c, fmt.Errorf("read %s: the last stage must begin by copying /image/", path)
	}
	for line := range strings.Lines(stage) {
		if err := apply(&c, strings.TrimSpace(line)); err != nil {
			return c, fmt.Errorf("read %s: %w", path, err)
		}
	}
	return c, nil
}

func apply(c *v1.Config, line string) (err error) {
	instruction, rest, _ := strings.Cut(line, " ")
	if !strings.HasPrefix(rest, "[") && strings.ContainsAny(rest, `"'$\`) {
		return fmt.Errorf("unsupported syntax: %s", line)
	}
	switch instruction {
	case "USER":
		c.User = rest
	case "WORKDIR":
		c.WorkingDir = rest
	case "ENV":
		c.Env = append(c.Env, strings.Fields(rest)...)
	case "LABEL":
		key, value, _ := strings.Cut(rest, "=")
		c.Labels[key] = value
	case "EXPOSE":
		for port := range strings.FieldsSeq(rest) {
			c.ExposedPorts[port] = struct{}{}
		}
	case "VOLUME":
		var paths []string
		err = json.Unmarshal([]byte(rest), &paths)
		for _, path := range paths {
			c.Volumes[path] = struct{}{}
		}
	case "ENTRYPOINT":
		err = json.Unmarshal([]byte(rest), &c.Entrypoint)
	case "CMD":
		err = json.Unmarshal([]byte(rest), &c.Cmd)
	default:
		err = fmt.Errorf("unsupported instruction: %s", line)
	}
	return err
}
