# Linters in addition to 'go vet'. Each exclusion states its reason.
version: "2"
linters:
  default: none
  enable: [bodyclose, copyloopvar, durationcheck, errcheck, errorlint, ineffassign, lll, misspell, nilerr, rowserrcheck, sloglint, staticcheck, unconvert, unparam, unused]
  settings:
    errcheck:
      # Errors from closing a reader, cleaning up or writing to a terminal need no handling.
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*database/sql.DB).Close
        - (*database/sql.Conn).Close
        - (*database/sql.Rows).Close
        - (*database/sql.Stmt).Close
        - os.Remove
        - os.RemoveAll
        - (*os.Process).Kill
        - (*os/exec.Cmd).Wait
    lll:
      line-length: 160
      tab-width: 4
    sloglint:
      static-msg: true
    staticcheck:
      # The checks of names and comments are on; those that only prefer one form of a condition are off.
      checks: ["all", "-QF1001", "-QF1002", "-QF1003", "-QF1008", "-S1005"]
  exclusions:
    rules:
      # Tests may compare errors by identity.
      - path: _test\.go
        linters: [errcheck, errorlint, unparam, bodyclose]
      # An append function takes a buffer even if all callers pass nil.
      - text: always receives
        linters: [unparam]
# Report all findings, not only the first of each kind.
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
formatters:
  enable: [gofmt]
