package encryption

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// surveyPause is the time between two surveys. With many tables, it grows to pauseFactor times a survey's duration.
	surveyPause = 3 * time.Second
	pauseFactor = 50
	// surveyTimeout limits a survey and the pause after it.
	surveyTimeout = time.Minute
	namesShown    = 3
)

// exposedKeys is the entry of api.Encryption.Plain that has a notice of its own.
const exposedKeys = "the keys, which are on the volume of the data"

var callSurvey = peers.Declare[peers.Nothing, surveyReply]("encryption_survey")

type surveyReply struct {
	api.Encryption
	Tables []api.PlainTable `json:"tables,omitempty"` // only from the master
}

// survey is the result of one search for plain data on this node.
type survey struct {
	api.Encryption
	objects sqladmin.PlainObjects
}

// summarize combines the findings. After an error, the state is unknown even if nothing was found.
func summarize(files []string, objects sqladmin.PlainObjects, err error) *survey {
	v := &survey{objects: objects}
	if objects.Tables > 0 {
		v.Plain = append(v.Plain, display.Count(objects.Tables, "table"))
	}
	if len(objects.Schemas) > 0 {
		v.Plain = append(v.Plain, "new tables in "+display.List(objects.Schemas, namesShown))
	}
	if objects.Dictionary {
		v.PlainDictionary = true
		v.Plain = append(v.Plain, "the tablespace mysql")
	}
	v.Converted = err == nil && len(v.Plain) == 0
	v.Plain = append(v.Plain, files...)
	switch {
	case err != nil:
		v.State, v.Reason = api.EncryptionNotChecked, rowdata.Message(api.OneLine(err.Error()))
	case len(v.Plain) > 0:
		v.State = api.EncryptionPartial
	default:
		v.State = api.EncryptionComplete
	}
	return v
}

func (s *Service) survey(ctx context.Context) *survey {
	s.surveying.Lock()
	defer s.surveying.Unlock()
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var objects sqladmin.PlainObjects
	files, unencryptable, err := s.o.Storage.Plain(ctx)
	if err == nil && !s.o.Witness() {
		objects, err = s.o.Tables.Plain(ctx)
	}
	if s.exposesKeys() {
		files = append(files, exposedKeys)
	}
	v := summarize(files, objects, err)
	v.SharedVolume = s.o.SharedVolume != ""
	v.KeyCreated = s.o.Storage.KeyCreated()
	v.Unencryptable = unencryptable
	s.last.Store(v)
	s.surveyed.Send()
	return v
}

// exposesKeys reports whether the keys are on a volume with the data, and the operator has not accepted that.
func (s *Service) exposesKeys() bool {
	return s.o.SharedVolume != "" && !s.o.Settings.Now().Encryption.AcceptSharedVolume
}

func (s *Service) keepSurveying(ctx context.Context) {
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		pause = surveyPause
		if s.survey(ctx).State != api.EncryptionNotChecked {
			pause = min(max(surveyPause, pauseFactor*time.Since(began)), surveyTimeout)
		}
	}
}

// Status returns the result of the last survey, or nil if the node has no keys. It never blocks.
func (s *Service) Status() *api.Encryption {
	if s.o.Storage == nil {
		return nil
	}
	return new(s.last.Load().Encryption)
}

// Problems reports the findings of the last survey.
func (s *Service) Problems() (problems []api.Problem) {
	v := s.last.Load()
	problems = s.volume.problems()
	if s.exposesKeys() {
		problems = append(problems, api.Problem{Name: problem.KeysOnDataVolume, Reason: s.o.SharedVolume})
	}
	if s.o.VolatileVolume != "" {
		problems = append(problems, api.Problem{Name: problem.KeysInMemory, Reason: s.o.VolatileVolume})
	}
	if plain := slices.DeleteFunc(slices.Clone(v.Plain), func(entry string) bool { return entry == exposedKeys }); len(plain) > 0 {
		problems = append(problems, s.plainNotice(plain))
	}
	return problems
}

func (s *Service) plainNotice(plain []string) api.Problem {
	p := api.Problem{Name: problem.NotEncrypted, Reason: "not encrypted: " + strings.Join(plain, "; ")}
	if why := s.obstacle(); why != "" && !s.Enabled() {
		p.Reason += "; tables cannot be encrypted while " + why
		p.Hint = "all members must run with " + config.KeyDirKey + ", and backups need a key"
	}
	return p
}

func (s *Service) onSurvey(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (surveyReply, error) {
	if s.o.Storage == nil {
		return surveyReply{Encryption: api.Encryption{State: api.EncryptionOff}}, nil
	}
	v := s.survey(ctx)
	reply := surveyReply{Encryption: v.Encryption}
	if v.objects.Tables == 0 || s.o.Peers.Master() != s.o.Self {
		return reply, nil
	}
	tables, err := s.o.Tables.PlainTables(ctx, api.MaxPlainTables)
	for _, t := range tables {
		reply.Tables = append(reply.Tables, api.PlainTable{TableName: api.TableName{Schema: t.Schema, Table: t.Name.Name}, Bytes: t.Bytes})
	}
	slices.SortStableFunc(reply.Tables, func(a, b api.PlainTable) int { return cmp.Compare(a.Bytes, b.Bytes) })
	return reply, err
}

// Report serves api.GetEncryption.
func (s *Service) Report(ctx context.Context) (api.EncryptionReport, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	report := api.EncryptionReport{Enabled: s.Enabled(), Members: []api.MemberEncryption{}, Tables: []api.PlainTable{}}
	report.Replicating = s.o.Replicating()
	for _, m := range s.members() {
		reply, err := ask(ctx, s, callSurvey, m.ID)
		switch {
		case err != nil:
			reply.Encryption = summarize(nil, sqladmin.PlainObjects{}, err).Encryption
		case len(reply.Tables) > 0:
			report.Tables = reply.Tables
		}
		report.Members = append(report.Members, api.MemberEncryption{ID: m.ID, Name: m.Name, Encryption: reply.Encryption})
	}
	return report, nil
}
