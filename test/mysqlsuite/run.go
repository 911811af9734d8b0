package mysqlsuite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testtools"
)

// testTimeout limits the duration of one test. A test that exceeds this limit on the single server
// is skipped.
const testTimeout = 3 * time.Minute

// skipped is the exit status with which mysqltest reports that it skipped a test, because the
// server does not meet the test's requirements.
const skipped = 62

// outcome is the result of one run of a test, as the client saw it.
type outcome struct {
	output string
	ended  string // why the test did not complete; empty if it completed
	skip   bool   // the test skipped itself
}

// run runs a test on a server. dir is a private directory for the files that the test writes.
func (s *session) run(ctx context.Context, suite testtools.Regression, t Test, dir string) (outcome, error) {
	if err := s.clean(ctx); err != nil {
		return outcome{}, fmt.Errorf("clean the %s: %w", s.Name, err)
	}
	for _, folder := range []string{"tmp", "log"} {
		if err := os.MkdirAll(filepath.Join(dir, folder), 0o755); err != nil {
			return outcome{}, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	cmd := suite.Command(ctx, "--no-defaults", "--host=localhost", "--socket="+s.socket,
		"--port="+s.port, "--ssl-mode=REQUIRED", "--user=root", "--database=test",
		"--default-character-set=utf8mb4", "--tmpdir="+dir+"/tmp", "--logdir="+dir+"/log", "--test-file="+t.file)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "TZ=UTC", "MYSQL_TEST_DIR="+suite.Dir, "MYSQLTEST_VARDIR="+dir, "MYSQL_TMP_DIR="+dir+"/tmp",
		"MASTER_MYSOCK="+s.socket, "MASTER_MYPORT="+s.port, "MYSQLTEST_FILE="+t.file)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	o := outcome{output: strings.NewReplacer(dir, "DIR", s.socket, "SOCKET").Replace(out.String())}
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		o.ended = fmt.Sprintf("takes more than %v", testTimeout)
	case errors.As(err, &exit):
		o.skip = exit.ExitCode() == skipped
		o.ended = strings.TrimSpace(errs.String())
	case err != nil:
		return o, err
	}
	return o, nil
}
