package deploy

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

const tmpdirKey = "engine.options.tmpdir"

// operator generates a history of changes, and applies deployment files from all of its moments. The model
// knows only when each thing was changed last, and when each file was written.
type operator struct {
	*simulatedSite
	random      *rand.Rand
	now         int
	state       map[string]string
	changedAt   map[string]int
	files       []datedFile
	credentials string   // the path of the latest credentials
	codes       []string // the codes of earlier confirmations, which a script keeps passing
	counts      map[string]int
}

type datedFile struct {
	text     string
	at       int
	modified time.Time
}

func TestOlderFilesNeverUndoChangesSilently(t *testing.T) {
	seed := testenv.Seed(t, 1)
	counts := map[string]int{}
	histories := 8
	if testenv.Long() {
		histories = 200
	}
	for n := range histories {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, uint64(n)))
			o := &operator{simulatedSite: newSimulatedSite(t), random: random, changedAt: map[string]int{}, counts: counts}
			o.offset = pick(random, -time.Hour, time.Hour)
			o.runHistory(n%2 == 0, n%4 == 0)
		})
	}
	t.Log(counts)
	if counts["asked"] == 0 || counts["not asked"] == 0 || counts["edited"] == 0 {
		t.Errorf("an outcome is missing: %v", counts)
	}
}

func (o *operator) runHistory(beginsWithEarlierRelease, keepsEditing bool) {
	options := newOptions("db1", "db2", "db3")
	options.BackupTarget, options.PublicKey = "/first", config.NoKey
	o.credentials = o.write("credentials", "first")
	options.Files[host.CredentialsKey] = o.credentials
	o.execute(o.prepare(options))
	o.tick()
	o.save()
	operations := []func(){o.save, o.changeSetting, o.changeKey, o.editHost, o.renewCredentials, o.changeMembers}
	o.perform(operations, 8)
	if beginsWithEarlierRelease {
		o.upgrade()
	}
	if keepsEditing { // a script continues with the latest file of that release
		o.editLatestFile()
	}
	o.perform(append(operations, o.editFile, o.applyOlderFile, o.applyOlderFile, o.applyOlderFile), 25)
}

// upgrade leaves the hosts and the files as release 1.2 does.
func (o *operator) upgrade() {
	o.save()
	o.forgetHistory()
	for i, f := range o.files {
		o.files[i].text = withoutLine(f.text, "cluster")
	}
}

func (o *operator) perform(operations []func(), count int) {
	for range count {
		pick(o.random, operations...)()
		o.tick()
	}
}

func pick[T any](random *rand.Rand, list ...T) T { return list[random.IntN(len(list))] }

func (o *operator) toss() bool { return pick(o.random, true, false) }

func withoutLine(text, key string) string {
	return regexp.MustCompile(`(?m)^`+key+` = .*\n`).ReplaceAllString(text, "")
}

// tick advances the model's time, and returns the things that have changed, with the times of their previous changes.
func (o *operator) tick() (previous map[string]int) {
	state := map[string]string{}
	for key, setting := range o.settings {
		state[key] = setting.Value
	}
	for name, facts := range o.members {
		state[name] = "runs"
		state[name+" tmpdir"] = facts.Values[tmpdirKey]
		state[name+" credentials"] = facts.Copies[host.CredentialsKey]
	}
	o.now++
	previous = map[string]int{}
	for _, thing := range slices.AppendSeq(slices.Collect(maps.Keys(state)), maps.Keys(o.state)) {
		if state[thing] != o.state[thing] && o.changedAt[thing] != o.now {
			o.t.Logf("%d: %s = %.20s", o.now, thing, state[thing])
			previous[thing] = o.changedAt[thing]
			o.changedAt[thing] = o.now
		}
	}
	o.state = state
	return previous
}

// someDirectory returns no value, or one of a few, so that values return.
func (o *operator) someDirectory() string { return pick(o.random, "", "/a", "/b", "/c") }

func (o *operator) save() {
	options := newOptions(o.names()...)
	options.Save = filepath.Join(o.dir, "saved.toml")
	options.Files[host.CredentialsKey] = o.credentials
	o.execute(o.prepare(options))
	text, err := os.ReadFile(options.Save)
	o.must(err)
	o.tick()
	o.files = append(o.files, datedFile{string(text), o.now, o.advance()})
}

// changeSetting is 'phxsql config set' or 'unset'.
func (o *operator) changeSetting() {
	if o.toss() {
		o.set(config.VirtualIPKey, pick(o.random, "", "10.0.0.1", "10.0.0.2"))
	} else {
		o.set(backupTargetKey, o.someDirectory())
	}
}

func (o *operator) someTmpdir() config.Values {
	values := config.Values{tmpdirKey: ""}
	if dir := o.someDirectory(); dir != "" {
		values.Put(tmpdirKey, dir)
	}
	return values
}

// changeKey lists only one host, so that the copies of the history differ.
func (o *operator) changeKey() {
	options := newOptions(pick(o.random, o.names()...))
	options.Values = o.someTmpdir()
	o.executeWithoutQuestion(options)
}

// editHost changes a node's file without deploy.
func (o *operator) editHost() { o.configure(pick(o.random, o.names()...), o.someTmpdir()) }

func (o *operator) renewCredentials() {
	o.credentials = o.write(fmt.Sprint("credentials", o.now), fmt.Sprint(o.now))
	options := newOptions(o.names()...)
	options.Files[host.CredentialsKey] = o.credentials
	o.executeWithoutQuestion(options)
}

// changeMembers adds a host, or removes one without deploy and reinstalls its machine.
func (o *operator) changeMembers() {
	switch name := fmt.Sprint("db", 1+o.random.IntN(5)); {
	case o.members[name] == nil:
		options := newOptions(pick(o.random, o.names()...), name)
		options.Files[host.CredentialsKey] = o.credentials
		o.executeWithoutQuestion(options)
	case len(o.members) > minVoters:
		o.removeMember(name)
	}
}

func (o *operator) executeWithoutQuestion(options *Options) {
	r := o.prepare(options)
	if len(r.plan.doubts) > 0 {
		o.t.Fatalf("%d: a needless question: %q", o.now, r.plan.doubts)
	}
	o.execute(r)
}

func (o *operator) withFile(text string, modified time.Time) *Options {
	options := newOptions()
	options.File = o.writeAt("cluster.toml", text, modified)
	options.Accepted = o.codes
	return options
}

func (o *operator) editFile() {
	o.save()
	o.editLatestFile()
}

// editLatestFile gives a current file new values twice, and applies it each time, after an interrupted attempt.
func (o *operator) editLatestFile() {
	text := o.files[len(o.files)-1].text
	for range 2 {
		address := fmt.Sprint("10.0.1.", o.now)
		text = withoutLine(withoutLine(text, "virtual_ip"), "config."+tmpdirKey)
		text = fmt.Sprintf("virtual_ip = %q\n%s", address, text)
		text = strings.ReplaceAll(text, "[[host]]\n", fmt.Sprintf("[[host]]\nconfig.%s = '/new%d'\n", tmpdirKey, o.now))
		edited := o.advance()
		first := o.prepare(o.withFile(text, edited))
		o.must(first.confirm())
		o.begin(first, o.toss)
		o.executeWithoutQuestion(o.withFile(text, edited))
		o.tick()
		if o.state[config.VirtualIPKey] != address {
			o.t.Fatalf("the edit has no effect:\n%s", text)
		}
		o.files = append(o.files, datedFile{text, o.now, o.advance()})
		o.counts["edited"]++
	}
}

// applyOlderFile confirms every other question, to see whether it was necessary.
func (o *operator) applyOlderFile() {
	f := pick(o.random, o.files...)
	r := o.prepare(o.withFile(f.text, f.modified))
	asked := r.confirm() != nil
	o.counts[map[bool]string{true: "asked", false: "not asked"}[asked]]++
	if asked && o.toss() {
		return
	}
	if asked {
		o.codes = append(o.codes, r.plan.code())
		r = o.prepare(o.withFile(f.text, f.modified))
		o.must(r.confirm())
	}
	o.execute(r)
	undone := o.tick()
	maps.DeleteFunc(undone, func(_ string, at int) bool { return at <= f.at })
	if asked != (len(undone) > 0) {
		o.t.Fatalf("%d: the file from %d undoes %v, but asked is %v: %q\n%s", o.now, f.at, undone, asked, r.plan.doubts, f.text)
	}
}
