package main

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"github.com/google/uuid"

	"varve/internal/config"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/metadata/postgres"
	"varve/tiering"
)

// doctorSays runs varve doctor, and returns its diagnoses by what was looked at.
func doctorSays(t *testing.T, args ...string) (map[string]diagnosis, error) {
	t.Helper()
	said, err := runVarve(t, append([]string{"doctor", "--format", "json"}, args...)...)
	return diagnosesIn(t, said, err), err
}

// diagnosesIn reads what varve doctor has printed as JSON before it ended with err.
func diagnosesIn(t *testing.T, said string, err error) map[string]diagnosis {
	t.Helper()
	var found []diagnosis
	if parsed := json.Unmarshal([]byte(said), &found); parsed != nil {
		t.Fatalf("%v, %v\n%s", parsed, err, said)
	}
	bySubject := map[string]diagnosis{}
	for _, f := range found {
		bySubject[f.Subject] = f
	}
	return bySubject
}

// useFastLogDir gives brokers a log directory that does not exist yet, and returns it. It is in
// memory where the system allows that: the doctor rightly warns of a disk that other tests slow.
func useFastLogDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "varve-test-")
	if err != nil {
		dir = t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	logs := filepath.Join(dir, "log")
	t.Setenv("VARVE_LOG_DIRS", logs)
	return logs
}

// TestDoctor: it finds nothing that keeps a sound broker from its work, before the first start and
// while the broker runs. It leaves nothing behind.
func TestDoctor(t *testing.T) {
	args := brokerArguments(t, t.TempDir(), testpg.URL(t))
	t.Setenv("VARVE_LISTENERS", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0")
	logs := useFastLogDir(t)
	if found, err := doctorSays(t, args[1:]...); err != nil ||
		found["log directory "+logs].Status != diagnosisWarning || found["bucket"].Status != diagnosisOK {
		t.Errorf("before the start: %v\n%+v", err, found)
	}

	p := startProgram(t, args...)
	p.await(t, "ready ")
	found, err := doctorSays(t, args[1:]...)
	if err != nil {
		t.Errorf("%v\n%+v", err, found)
	}
	for _, subject := range []string{"settings", "log directory " + logs, "Postgres", "clocks", "tables in Postgres",
		"bucket", "bucket, large object", "listener PLAINTEXT", "topics"} {
		if found[subject].Status != diagnosisOK {
			t.Errorf("%s: %+v", subject, found[subject])
		}
	}
	if f := found["listener PLAINTEXT"]; !strings.HasPrefix(f.Found, "this cluster answers at 127.0.0.1:") {
		t.Errorf("%+v", f)
	}

	// The broker has no login for this one, which does not tell strangers of the cluster.
	if f := found["listener SASL_PLAINTEXT"]; f.Status != diagnosisOK ||
		!strings.HasPrefix(f.Found, "a broker answers at 127.0.0.1:") {
		t.Errorf("%+v", f)
	}

	left, err := filepath.Glob(filepath.Join(logs, "varve-doctor-*"))
	if err != nil || len(left) > 0 {
		t.Errorf("left in the log directory: %q, %v", left, err)
	}
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	if err := p.end(t); err != nil {
		t.Error(err)
	}
}

// TestDoctorWithoutPostgres: what fails does not keep it from looking at the rest.
func TestDoctorWithoutPostgres(t *testing.T) {
	args := brokerArguments(t, t.TempDir(), "postgres://varve:hunter2@"+goneServer(t)+"/varve")
	logs := useFastLogDir(t)
	if err := os.Mkdir(logs, 0o700); err != nil {
		t.Fatal(err)
	}
	found, err := doctorSays(t, args[1:]...)
	if err == nil || exitCode(err) != 1 || found["Postgres"].Status != diagnosisError ||
		found["topics"].Status != diagnosisWarning || found["bucket"].Status != diagnosisOK ||
		found["log directory "+logs].Status != diagnosisOK ||
		strings.Contains(fmt.Sprint(found), "hunter2") {
		t.Errorf("%v\n%+v", err, found)
	}
}

// TestDoctorAsksNobodyUnasked: what the settings do not name is not looked for at a default
// address.
func TestDoctorAsksNobodyUnasked(t *testing.T) {
	if _, err := newDoctor(t.Context(), &foundSettings{}); err == nil {
		t.Error("there is a doctor for no settings")
	}

	t.Setenv("PGHOST", filepath.Join(t.TempDir(), "nobody"))
	path := writeSettings(t, "varve.yaml",
		"listeners: PLAINTEXT://127.0.0.1:0\nvarve.http.listen: 127.0.0.1:0\nno.such.setting: 1\n")
	found, err := doctorSays(t, "--config", path)
	if _, asked := found["Postgres"]; err == nil || asked || found["settings"].Status != diagnosisError {
		t.Errorf("without a URL of Postgres: %v\n%+v", err, found)
	}
}

// TestExaminationsDoNotWaitForEachOther: one that hangs is an error, and the others are told in
// their order.
func TestExaminationsDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hanging := make(chan struct{})
		says := func(what string) func(context.Context) []diagnosis {
			return func(context.Context) []diagnosis { return []diagnosis{{Subject: what, Status: diagnosisOK}} }
		}
		began := time.Now()
		found := examine(t.Context(), time.Second, []examination{
			{"a", func(context.Context) []diagnosis { <-hanging; return nil }},
			{"b", says("b")},
			{"c", func(ctx context.Context) []diagnosis { <-ctx.Done(); return says("late")(ctx) }},
		})
		if took := time.Since(began); took != time.Second+examinationGrace || len(found) != 3 ||
			found[0].Subject != "a" || found[0].Status != diagnosisError || found[1].Subject != "b" ||
			found[2].Subject != "late" || countErrors(found) != 1 {
			t.Errorf("after %s: %+v", took, found)
		}
		close(hanging)
	})
}

// TestDiagnoses: from facts to what is said of them.
func TestDiagnoses(t *testing.T) {
	const gib = 1 << 30
	dir := dirState{path: "/d", user: "varve", total: 100 * gib, usable: 50 * gib, keptFree: 10 * gib,
		write: time.Millisecond}
	with := func(change func(*dirState)) []diagnosis {
		changed := dir
		change(&changed)
		return judgeDir(changed)
	}
	now := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	day := 24 * time.Hour
	one := func(f diagnosis) []diagnosis { return []diagnosis{f} }

	for name, c := range map[string]struct {
		found  []diagnosis
		status string // of the worst
		want   string // is in the text of the worst
	}{
		"a good disk":  {judgeDir(dir), diagnosisOK, "1ms"},
		"no directory": {with(func(d *dirState) { d.err = fs.ErrNotExist }), diagnosisWarning, "mount the disk"},
		"no right":     {with(func(d *dirState) { d.err = fs.ErrPermission }), diagnosisError, "chown -R varve /d"},
		"a slow disk":  {with(func(d *dirState) { d.write = time.Second }), diagnosisWarning, "SSD"},
		"little space": {with(func(d *dirState) { d.usable = 9 * gib }), diagnosisWarning, "below 10.0 GiB"},
		"no space":     {with(func(d *dirState) { d.usable = 1000 }), diagnosisError, "1000 bytes of 100.0 GiB"},
		"no known space": {with(func(d *dirState) { d.total = -1 }), diagnosisOK,
			"1ms"},

		"enough files":   {one(judgeFiles(100000, 5000, 90000)), diagnosisOK, "90000 segments"},
		"many files":     {one(judgeFiles(1<<20, 5000, 90000)), diagnosisOK, "90000 segments"},
		"few files":      {one(judgeFiles(1024, 1, 1)), diagnosisWarning, "512 connections"},
		"few for writes": {one(judgeFiles(8000, 1001, 1001)), diagnosisWarning, "keeps 1000 files"},

		"Postgres": {one(judgeServer(&postgres.Server{Version: 160004, RoundTrip: time.Millisecond})), diagnosisOK,
			"version 16.4 answers within 1ms"},
		"old Postgres": {one(judgeServer(&postgres.Server{Version: 120001})), diagnosisError, "upgrade"},
		"new Postgres": {one(judgeServer(&postgres.Server{Version: 190000})), diagnosisWarning, "not tested"},
		"far Postgres": {one(judgeServer(&postgres.Server{Version: 160004, RoundTrip: time.Second})),
			diagnosisWarning, "near the brokers"},
		"clocks":         {one(judgeClock(-time.Second)), diagnosisOK, "1s"},
		"a clock behind": {one(judgeClock(-time.Minute)), diagnosisWarning, "chrony"},
		"a wrong clock":  {one(judgeClock(time.Hour)), diagnosisError, "disks fill"},
		"no standby":     {one(judgeStandby(&postgres.Server{})), diagnosisWarning, "ANY 1"},
		"a standby": {one(judgeStandby(&postgres.Server{StandbyNames: "ANY 1 (a, b)", SynchronousCommit: "on"})),
			diagnosisOK, "wait for ANY 1 (a, b)"},
		"a standby nobody waits for": {one(judgeStandby(&postgres.Server{StandbyNames: "a",
			SynchronousCommit: "local"})), diagnosisWarning, "set synchronous_commit to on"},
		"connections":     {one(judgeConnections(23, 3)), diagnosisOK, "room for 23"},
		"few connections": {one(judgeConnections(20, 3)), diagnosisWarning, "by 3"},
		"no old snapshot": {one(judgeSnapshots(1000)), diagnosisOK, "none"},
		"an old snapshot": {one(judgeSnapshots(2e6)), diagnosisWarning, "slot"},
		"no tables yet":   {one(judgeSchema(&postgres.SchemaError{})), diagnosisWarning, "--migrate=false"},
		"no rights":       {one(judgeSchema(errors.New("role x lacks rights"))), diagnosisError, "lacks rights"},

		"a bucket":      {judgeBucket([]bucketStep{{"put", nil}}, false), diagnosisOK, "what Varve needs"},
		"with versions": {judgeBucket([]bucketStep{{"put", nil}}, true), diagnosisOK, "lifecycle"},
		"a small limit": {[]diagnosis{judgeLargeObject(0, 0, tiering.ErrChecksum)}, diagnosisError, "8.0 MiB"},
		"a slow line":   {[]diagnosis{judgeLargeObject(0, 0, context.DeadlineExceeded)}, diagnosisWarning, "within"},
		"a bucket that refuses": {judgeBucket([]bucketStep{{"put", nil}, {"delete", errNotGone}}, false),
			diagnosisError, "delete: the object is still there"},

		"a certificate":    {one(judgeCertificate("A", "", now.Add(31*day), now, nil)), diagnosisOK, "2026-02-02"},
		"one that ends":    {one(judgeCertificate("A", "", now.Add(29*day), now, nil)), diagnosisWarning, "certs"},
		"one that is over": {one(judgeCertificate("A", "", now.Add(-day), now, nil)), diagnosisError, "2026-01-01"},
		"one with no file": {one(judgeCertificate("A", "", time.Time{}, now, fs.ErrNotExist)), diagnosisError,
			"exist"},
		"sound settings": {one(judgeSettings("", nil)), diagnosisOK, "no mistakes"},
		"mistakes": {one(judgeSettings("", []settingMistake{{Mistake: "x"}, {}})), diagnosisError,
			"and 1 more"},
	} {
		worst := c.found[0]
		for _, f := range c.found {
			if rank := []string{diagnosisOK, diagnosisWarning, diagnosisError}; slices.Index(rank, f.Status) >
				slices.Index(rank, worst.Status) {
				worst = f
			}
		}
		if text := worst.Found + worst.Why + worst.Do; worst.Status != c.status || !strings.Contains(text, c.want) {
			t.Errorf("%s: %+v, want %s: %s", name, worst, c.status, c.want)
		}
		if (worst.Status == diagnosisOK) != (worst.Why == "") || (worst.Why == "") != (worst.Do == "") {
			t.Errorf("%s: %+v does not say why or what to do", name, worst)
		}
	}
}

// TestDiagnosesOfPorts: an address can also be wrong although nobody holds it.
func TestDiagnosesOfPorts(t *testing.T) {
	for err, want := range map[error]string{syscall.EADDRNOTAVAIL: "ip -brief address", syscall.EACCES: "above 1023"} {
		if f := judgePort(portState{err: err}); f.Status != diagnosisError || !strings.Contains(f.Do, want) {
			t.Errorf("%v: %+v, want %s", err, f, want)
		}
	}
}

// TestDiagnosesOfListeners: what clients are told has to lead them to this broker.
func TestDiagnosesOfListeners(t *testing.T) {
	refused := errors.New("connection refused")
	for name, c := range map[string]struct {
		change       func(*listenerState)
		status, want string
	}{
		"well":     {func(*listenerState) {}, diagnosisOK, "this cluster answers at kafka:9092"},
		"logins":   {func(s *listenerState) { s.answer = "" }, diagnosisOK, "a broker answers at kafka:9092"},
		"no name":  {func(s *listenerState) { s.lookupErr = refused }, diagnosisError, "DNS"},
		"loopback": {func(s *listenerState) { s.ips = []string{"127.0.1.1"} }, diagnosisWarning, "to themselves"},
		"local": {func(s *listenerState) {
			s.ips = []string{"::1"}
			s.isLocal = true
		}, diagnosisOK, "answers"},
		"no answer": {func(s *listenerState) { s.answerErr = refused }, diagnosisError, "does not answer"},
		"stopped": {func(s *listenerState) {
			s.answerErr = refused
			s.runs = false
		}, diagnosisOK, "no broker runs"},
		"another": {func(s *listenerState) { s.answer = "other" }, diagnosisError, "another cluster"},
		"no id":   {func(s *listenerState) { s.cluster = "" }, diagnosisOK, "a broker answers"},
		"other name": {func(s *listenerState) { s.answerErr = x509.HostnameError{Host: "x"} }, diagnosisError,
			"certificate is not for kafka"},
	} {
		s := &listenerState{name: "A", host: "kafka", port: 9092, ips: []string{"10.0.0.1"}, runs: true, cluster: "own",
			answer: "own"}
		c.change(s)
		f := judgeListener(s)
		if f.Status != c.status || !strings.Contains(f.Found+f.Why+f.Do, c.want) {
			t.Errorf("%s: %+v, want %s: %s", name, f, c.status, c.want)
		}
	}
}

// TestDiagnosesOfTopics: a risk is one while there are other brokers that could take over.
func TestDiagnosesOfTopics(t *testing.T) {
	for name, c := range map[string]struct {
		brokers, replicas int
		topic, all        map[string]string // settings
		want              string            // what is found, without the names of topics
	}{
		"one broker":        {1, 1, nil, nil, ""},
		"one replica":       {3, 1, nil, nil, "one replica|default.replication.factor=1"},
		"acknowledge alone": {3, 3, nil, map[string]string{"default.replication.factor": "3"}, "min.insync.replicas=1"},
		"safe": {3, 3, map[string]string{"min.insync.replicas": "2"},
			map[string]string{"default.replication.factor": "3"}, ""},
		"safe by default": {3, 3, nil, map[string]string{"default.replication.factor": "3", "min.insync.replicas": "2"},
			""},
		"unclean": {3, 3, map[string]string{"min.insync.replicas": "2", "unclean.leader.election.enable": "true"},
			map[string]string{"default.replication.factor": "3"}, "unclean.leader.election.enable=true"},
	} {
		im := &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{},
			Topics: map[metadata.TopicID]*metadata.Topic{}}
		for id := range c.brokers {
			im.Brokers[metadata.BrokerID(id)] = &metadata.Broker{}
		}
		replicas := make([]metadata.BrokerID, c.replicas)
		for i := range 7 {
			im.Topics[uuid.UUID{byte(i)}] = &metadata.Topic{Name: fmt.Sprintf("t%d", i), Configs: c.topic,
				Partitions: []*metadata.Partition{{Replicas: replicas}}}
		}
		cfg, err := config.NewBroker(c.all)
		if err != nil {
			t.Fatal(err)
		}

		var got []string
		for _, f := range judgeTopics(im, cfg) {
			if f.Status != diagnosisOK {
				got = append(got, strings.TrimSuffix(f.Found, ": t0, t1, t2, t3, t4 and 2 more"))
			}
		}
		if strings.Join(got, "|") != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// TestDoctorNamesTheTopicsToChange: the command leaves out a topic that it would stop at the next
// restart of a broker, and takes no name for a flag.
func TestDoctorNamesTheTopicsToChange(t *testing.T) {
	im := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{}}
	for name, replicas := range map[string]int{"orders": 3, "-old": 3, "pair": 2} {
		im.Topics[uuid.New()] = &metadata.Topic{Name: name,
			Partitions: []*metadata.Partition{{Replicas: make([]metadata.BrokerID, replicas)}}}
	}
	cfg, err := config.NewBroker(nil)
	if err != nil {
		t.Fatal(err)
	}
	const want = "varve topic alter-config -s min.insync.replicas=2 -- -old orders"
	if found := judgeTopics(im, cfg); len(found) != 1 || found[0].Do != want {
		t.Errorf("%+v, want %s", found, want)
	}
}

// TestDoctorNamesSectionsThatExist: each section of the documentation that a diagnosis names is
// there.
func TestDoctorNamesSectionsThatExist(t *testing.T) {
	files, err := filepath.Glob("doctor*.go")
	if err != nil || len(files) < 2 {
		t.Fatal(files, err)
	}
	heading := regexp.MustCompile(`(?m)^#+ (.*)$`)
	for _, file := range files {
		code, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, see := range regexp.MustCompile(`"(docs/[^"#]+\.md)#?([^"]*)"`).FindAllStringSubmatch(string(code), -1) {
			page, err := os.ReadFile(filepath.Join("../..", see[1]))
			isThere := see[2] == ""
			for _, h := range heading.FindAllStringSubmatch(string(page), -1) {
				isThere = isThere || anchorOf(h[1]) == see[2]
			}
			if err != nil || !isThere {
				t.Errorf("%s: %s is not there: %v", file, see[0], err)
			}
		}
	}
}

// anchorOf returns the name by which links find a heading, as GitHub makes it.
func anchorOf(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case unicode.IsLetter(r), unicode.IsDigit(r), r == '-', r == '_':
			return unicode.ToLower(r)
		case r == ' ':
			return '-'
		}
		return -1
	}, heading)
}
