package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// testFlags are the flags that follow a suite's name, as "go test" takes them.
type testFlags struct {
	run    []runPattern // the alternatives of -run; none if all tests are selected
	passed []string     // all other flags, as a test program takes them
	custom []string     // the names of those that package testing does not define
}

// runPattern is one alternative of -run, such as TestA/first.
type runPattern struct {
	test     *regexp.Regexp
	subtests string // the rest of the pattern, beginning with a slash, or empty
}

// standardFlags are the flags of "go test" that a test program takes with the prefix "test.".
var standardFlags = []string{"bench", "benchmem", "benchtime", "count", "cpu", "failfast", "fullpath", "parallel", "short", "shuffle", "skip", "timeout"}

var flagSyntax = regexp.MustCompile(`^--?[a-z]`)

func parseTestFlags(args []string) (testFlags, error) {
	var f testFlags
	for i := 0; i < len(args); i++ {
		name, value, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		switch {
		case !flagSyntax.MatchString(args[i]):
			f.passed = append(f.passed, args[i]) // the value of the previous flag
		case name == "v" || name == "args": // the output is always verbose, and all flags go to the test program
		case name == "run":
			if !hasValue && i+1 == len(args) {
				return f, fmt.Errorf("%s needs a pattern", args[i])
			}
			if !hasValue {
				i++
				value = args[i]
			}
			var err error
			if f.run, err = parseRunPattern(value); err != nil {
				return f, err
			}
		case slices.Contains(standardFlags, name):
			f.passed = append(f.passed, "-test."+strings.TrimLeft(args[i], "-"))
		case strings.Contains(name, "."): // a flag of another module, such as -rapid.checks
			f.passed = append(f.passed, args[i])
		default:
			f.passed = append(f.passed, args[i])
			f.custom = append(f.custom, name)
		}
	}
	return f, nil
}

func parseRunPattern(pattern string) ([]runPattern, error) {
	var alternatives []runPattern
	for _, alternative := range splitPattern(pattern, '|') {
		first := splitPattern(alternative, '/')[0]
		test, err := regexp.Compile(first)
		if err != nil {
			return nil, fmt.Errorf("parse -run: %w", err)
		}
		alternatives = append(alternatives, runPattern{test: test, subtests: alternative[len(first):]})
	}
	return alternatives, nil
}

// splitPattern splits a regular expression at each separator that is neither escaped nor in brackets or parentheses.
func splitPattern(pattern string, separator byte) []string {
	var parts []string
	var start, depth int
	var inClass bool
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\':
			i++
		case inClass:
			inClass = c != ']'
		case c == '[':
			inClass = true
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == separator && depth == 0:
			parts = append(parts, pattern[start:i])
			start = i + 1
		}
	}
	return append(parts, pattern[start:])
}

// selection returns the value of -test.run that runs those of the named tests that -run selects. It is empty if -run
// selects none.
func (f testFlags) selection(names ...string) string {
	alternatives := f.run
	if len(alternatives) == 0 {
		alternatives = []runPattern{{test: regexp.MustCompile("")}}
	}
	var parts []string
	for _, a := range alternatives {
		matching := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !a.test.MatchString(name) })
		if len(matching) > 0 {
			parts = append(parts, "^("+strings.Join(matching, "|")+")$"+a.subtests)
		}
	}
	return strings.Join(parts, "|")
}

var flagDefinition = regexp.MustCompile(`\bflag\.\w+\((?:&[\w.]+, )?"([\w-]+)"`)

// accepting returns the packages whose test programs define all custom flags.
func (f testFlags) accepting(packages []*testPackage, t *tree) ([]*testPackage, error) {
	if len(f.custom) == 0 {
		return packages, nil
	}
	defined := map[string][]string{} // the names of flags, by file
	for _, file := range t.names {
		if t.entries[file].isDir || !strings.HasSuffix(file, ".go") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(t.root, file))
		if err != nil {
			return nil, fmt.Errorf("look for flags: %w", err)
		}
		for _, match := range flagDefinition.FindAllSubmatch(text, -1) {
			defined[file] = append(defined[file], string(match[1]))
		}
	}
	for _, name := range f.custom {
		defines := func(file string) bool { return slices.Contains(defined[file], name) }
		packages = slices.DeleteFunc(packages, func(p *testPackage) bool { return !slices.ContainsFunc(p.program.sources, defines) })
	}
	if len(packages) == 0 {
		return nil, usageError{fmt.Errorf("no selected package accepts -%s", strings.Join(f.custom, " with -"))}
	}
	return packages, nil
}
