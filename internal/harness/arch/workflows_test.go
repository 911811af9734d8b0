package arch

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// withoutWorkflow gives the reasons why no workflow runs a target. Benchmarks are not suites, and need no entry.
var withoutWorkflow = map[string]string{
	"test-kubernetes": "it needs cgroup v1, which hosted runners lack",
	"incident-drill":  "it needs cgroup v1, which hosted runners lack",
	"test-short":      "it is a part of 'test'",
	"test-full":       "it consists of 'test', 'test-unit' and 'test-e2e'",
	"gate":            "it only repeats other suites",
	"system-packages": "it is not a suite",
}

var (
	makeRule      = regexp.MustCompile(`^([a-z][a-z0-9 -]*):([^=#]*)(?:#.*)?$`)
	longPartsLine = regexp.MustCompile(`(?m)^LONG_PARTS \?= (.*)$`)
	catalogEntry  = regexp.MustCompile(`(?m)^([a-z0-9-]+)\) # `)
	runByCall     = regexp.MustCompile(`(?m)^\s*(?:testenv\.)?RunBy\(\w+, (.*?)\)(?: //.*)?$`)

	yamlComment = regexp.MustCompile(`(?m)(?:^| )#.*$`)
	jobStart    = regexp.MustCompile(`(?m)^  [\w-]+:$`)
	makeStep    = regexp.MustCompile(`(?m)^ +(?:- )?run: make (.*)$`)
	matrixValue = regexp.MustCompile(`\$\{\{ matrix\.(\w+) \}\}`)
	matrixBlock = regexp.MustCompile(`(?m)^      matrix:\n(?:        .*\n)*`)
	excludeList = regexp.MustCompile(`(?m)^        exclude:\n(?:          .*\n)*`)
)

// makefile holds the rules of the Makefile, and the entries of test/drill.
type makefile struct {
	prerequisites map[string][]string
	hasRecipe     map[string]bool
	suites        []string // the targets in the sections of tests
	longParts     []string
	drills        []string
}

func readMakefile(t *testing.T) *makefile {
	text := read(t, root+"/Makefile")
	m := &makefile{prerequisites: map[string][]string{}, hasRecipe: map[string]bool{}}
	var targets []string
	inTests := false
	for line := range strings.SplitSeq(text, "\n") {
		if section, ok := strings.CutPrefix(line, "##@ "); ok {
			inTests = strings.Contains(strings.ToLower(section), "tests")
		}
		if strings.HasPrefix(line, "\t") {
			for _, target := range targets {
				m.hasRecipe[target] = true
			}
			continue
		}
		targets = nil
		if rule := makeRule.FindStringSubmatch(line); rule != nil {
			targets = strings.Fields(rule[1])
			for _, target := range targets {
				m.prerequisites[target] = append(m.prerequisites[target], strings.Fields(rule[2])...)
			}
		}
		if inTests {
			m.suites = append(m.suites, targets...)
		}
	}
	m.longParts = strings.Fields(strings.Join(submatches(longPartsLine, text), " "))
	m.drills = submatches(catalogEntry, read(t, root+"/test/drill"))
	if len(m.suites) == 0 || len(m.longParts) == 0 || len(m.drills) == 0 {
		t.Fatalf("found %d suites, %d long parts and %d drills", len(m.suites), len(m.longParts), len(m.drills))
	}
	return m
}

// submatches returns the first submatch of each match.
func submatches(pattern *regexp.Regexp, text string) (list []string) {
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		list = append(list, m[1])
	}
	return list
}

// goals returns the targets that the arguments of make name. Drills and benchmarks get their short forms.
func (m *makefile) goals(arguments string) (targets []string) {
	if name, ok := strings.CutPrefix(arguments, "drill NAME="); ok {
		return []string{strings.Fields(name)[0] + "-drill"}
	}
	if name, ok := strings.CutPrefix(arguments, "bench NAME="); ok {
		return []string{"bench-" + strings.Fields(name)[0]}
	}
	return slices.DeleteFunc(strings.Fields(arguments), func(word string) bool { return strings.Contains(word, "=") })
}

// run adds the targets that make runs with the given arguments to a set.
func (m *makefile) run(arguments string, ran map[string]bool) {
	for _, target := range m.goals(arguments) {
		ran[target] = true
		next := m.prerequisites[target]
		if _, parts, overridden := strings.Cut(arguments, "LONG_PARTS="); target == "test-long" && overridden {
			next = strings.Fields(parts)[:1]
		} else if target == "test-long" {
			next = m.longParts
		}
		m.run(strings.Join(next, " "), ran)
	}
}

// resolve returns the target for which a short form stands, or else the target itself.
func (m *makefile) resolve(target string) string {
	if list := m.prerequisites[target]; len(list) == 1 && !m.hasRecipe[target] {
		return list[0]
	}
	return target
}

// workflowCommands returns the arguments of each step of a workflow that runs make, once for each value of its
// matrix. It understands only the layout that the workflows use, so that a step in another layout counts as missing.
func workflowCommands(workflow string, drills []string) (commands []string) {
	if !strings.Contains(workflow, "drills=$(test/drill names") {
		drills = nil
	}
	for _, job := range jobStart.Split(yamlComment.ReplaceAllString(workflow, ""), -1) {
		for _, arguments := range submatches(makeStep, job) {
			variable := matrixValue.FindStringSubmatch(arguments)
			if variable == nil {
				commands = append(commands, arguments)
				continue
			}
			for _, value := range matrixValues(matrixBlock.FindString(job), variable[1], drills) {
				commands = append(commands, strings.Replace(arguments, variable[0], value, 1))
			}
		}
	}
	return commands
}

// matrixValues returns the values of a key in a job's matrix, without the excluded ones.
func matrixValues(matrix, key string, drills []string) (values []string) {
	entry := regexp.MustCompile(`(?m)^[ -]+` + key + `:\s+(\[[^]]*\]|.*\S)`)
	excluded := submatches(entry, excludeList.FindString(matrix))
	for _, value := range submatches(entry, excludeList.ReplaceAllString(matrix, "")) {
		switch {
		case value == "${{ fromJSON(needs.list.outputs.drills) }}":
			values = append(values, drills...)
		case strings.HasPrefix(value, "["):
			values = append(values, strings.Fields(strings.ReplaceAll(strings.Trim(value, "[]"), ",", " "))...)
		default:
			values = append(values, value)
		}
	}
	return slices.DeleteFunc(values, func(value string) bool { return slices.Contains(excluded, value) })
}

// suiteOrigins maps each suite's target to a file that names it.
func suiteOrigins(t *testing.T, m *makefile) map[string]string {
	origins := map[string]string{}
	for _, file := range files(t, ".go") {
		for _, argument := range submatches(runByCall, read(t, file)) {
			if !strings.HasPrefix(argument, `"`) {
				t.Errorf("%s: the target of testenv.RunBy must be a string literal", file)
			}
			for _, target := range m.goals(strings.Trim(argument, `"`)) {
				origins[m.resolve(target)] = file
			}
		}
	}
	if len(origins) == 0 {
		t.Error("found no call of testenv.RunBy")
	}
	for _, name := range m.drills {
		origins[name+"-drill"] = "test/drill"
	}
	for _, target := range slices.Concat(m.suites, m.longParts) {
		origins[target] = "Makefile"
	}
	return origins
}

func TestWorkflowsRunEachSuite(t *testing.T) {
	m := readMakefile(t)
	workflows, err := filepath.Glob(root + "/.github/workflows/*.yml")
	if err != nil {
		t.Fatal(err)
	}
	ran := map[string]bool{}
	for _, file := range workflows {
		for _, arguments := range workflowCommands(read(t, file), m.drills) {
			m.run(arguments, ran)
		}
	}
	origins := suiteOrigins(t, m)
	for _, target := range slices.Sorted(maps.Keys(origins)) {
		if !ran[target] && withoutWorkflow[target] == "" && !strings.HasPrefix(target, "bench-") {
			t.Errorf("%s: no workflow runs 'make %s'; add it to nightly.yml, or give the reason in withoutWorkflow", origins[target], target)
		}
	}
	for target := range withoutWorkflow {
		if ran[target] {
			t.Errorf("a workflow runs 'make %s'; remove it from withoutWorkflow", target)
		}
	}
}

func TestPullRequestsRunEachEndToEndPackage(t *testing.T) {
	var listed, subjects []string
	for _, arguments := range workflowCommands(read(t, root+"/.github/workflows/pull-request.yml"), nil) {
		if subject, ok := strings.CutPrefix(arguments, "test-e2e SUBJECT="); ok {
			listed = append(listed, subject)
		}
	}
	entries, err := os.ReadDir(root + "/test/e2e")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		if entry.IsDir() && entry.Name() != "fixture" {
			subjects = append(subjects, entry.Name())
		}
	}
	slices.Sort(listed)
	if !slices.Equal(listed, subjects) {
		t.Errorf("pull-request.yml runs the subjects %v, but test/e2e has %v", listed, subjects)
	}
}

func TestWorkflowStepsAreExpanded(t *testing.T) {
	const workflow = `jobs:
  long:
    strategy:
      matrix:
        part: [sim,
          fuzz] # model
        unused: [mutants]
    steps:
      - run: make test-long LONG_PARTS=${{ matrix.part }}
      # - run: make race
  list:
    steps:
      - run: echo "drills=$(test/drill names)"
      - run: make check
  drill:
    strategy:
      matrix:
        name: ${{ fromJSON(needs.list.outputs.drills) }}
        exclude:
          - name: incident # why
    steps:
      - run: make drill NAME=${{ matrix.name }}
`
	m := &makefile{prerequisites: map[string][]string{"check": {"vet"}}, longParts: []string{"sim", "fuzz", "test-s3"}}
	ran := map[string]bool{}
	for _, arguments := range workflowCommands(workflow, []string{"incident", "power"}) {
		m.run(arguments, ran)
	}
	want := []string{"check", "fuzz", "power-drill", "sim", "test-long", "vet"}
	if got := slices.Sorted(maps.Keys(ran)); !slices.Equal(got, want) {
		t.Errorf("the workflow runs %v, want %v", got, want)
	}
}
