package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
)

// internetTests matches the tests that dial an address on the internet.
const internetTests = "^TestConnectorReturnsTimeout$"

// goDriver runs the test suite of go-sql-driver, in the version that this module uses.
func goDriver(ctx context.Context, _ string, t target) (map[string]string, error) {
	if err := execAll(ctx, t, "CREATE DATABASE IF NOT EXISTS gotest"); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "go", "test", "-count=1", "-json", "-skip", internetTests, "github.com/go-sql-driver/mysql")
	cmd.Env = append(os.Environ(), "MYSQL_TEST_USER="+t.user, "MYSQL_TEST_PASS="+t.password, "MYSQL_TEST_ADDR="+net.JoinHostPort(t.host, t.port))
	out, err := cmd.Output()
	var failed *exec.ExitError
	if err != nil && !errors.As(err, &failed) {
		return nil, err
	}
	results := map[string]string{}
	lines := bufio.NewScanner(bytes.NewReader(out))
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var event struct{ Action, Test string }
		if json.Unmarshal(lines.Bytes(), &event) != nil || event.Test == "" {
			continue
		}
		if event.Action == "pass" || event.Action == "fail" || event.Action == "skip" {
			results[event.Test] = event.Action
		}
	}
	if len(results) == 0 {
		return nil, fmt.Errorf("no test ran: %s", out)
	}
	return results, lines.Err()
}
