package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"unicode"

	"varve/internal/configfile"
	"varve/internal/doctor"
	"varve/internal/test/testpg"
)

// doctorSays runs varve doctor, and returns its diagnoses by what was looked at.
func doctorSays(t *testing.T, args ...string) (map[string]doctor.Diagnosis, error) {
	t.Helper()
	said, err := runVarve(t, append([]string{"doctor", "--format", "json"}, args...)...)
	return diagnosesIn(t, said, err), err
}

// diagnosesIn reads what varve doctor has printed as JSON before it ended with err.
func diagnosesIn(t *testing.T, said string, err error) map[string]doctor.Diagnosis {
	t.Helper()
	var found []doctor.Diagnosis
	if parsed := json.Unmarshal([]byte(said), &found); parsed != nil {
		t.Fatalf("%v, %v\n%s", parsed, err, said)
	}
	bySubject := map[string]doctor.Diagnosis{}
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
	useProcesses(t)
	args := brokerArguments(t, t.TempDir(), testpg.URL(t))
	t.Setenv("VARVE_LISTENERS", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0")
	logs := useFastLogDir(t)
	if found, err := doctorSays(t, args[1:]...); err != nil ||
		found["log directory "+logs].Status != doctor.DiagnosisWarning || found["bucket"].Status != doctor.DiagnosisOK {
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
		if found[subject].Status != doctor.DiagnosisOK {
			t.Errorf("%s: %+v", subject, found[subject])
		}
	}
	if f := found["listener PLAINTEXT"]; !strings.HasPrefix(f.Found, "this cluster answers at 127.0.0.1:") {
		t.Errorf("%+v", f)
	}

	// The broker has no login for this one, which does not tell strangers of the cluster.
	if f := found["listener SASL_PLAINTEXT"]; f.Status != doctor.DiagnosisOK ||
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
	useProcesses(t)
	args := brokerArguments(t, t.TempDir(), "postgres://varve:hunter2@"+goneServer(t)+"/varve")
	logs := useFastLogDir(t)
	if err := os.Mkdir(logs, 0o700); err != nil {
		t.Fatal(err)
	}
	found, err := doctorSays(t, args[1:]...)
	if err == nil || exitCode(err) != 1 || found["Postgres"].Status != doctor.DiagnosisError ||
		found["topics"].Status != doctor.DiagnosisWarning || found["bucket"].Status != doctor.DiagnosisOK ||
		found["log directory "+logs].Status != doctor.DiagnosisOK ||
		strings.Contains(fmt.Sprint(found), "hunter2") {
		t.Errorf("%v\n%+v", err, found)
	}
}

// TestDoctorAsksNobodyUnasked: what the settings do not name is not looked for at a default
// address.
func TestDoctorAsksNobodyUnasked(t *testing.T) {
	useProcesses(t)
	if _, err := doctor.NewDoctor(t.Context(), &configfile.Settings{}); err == nil {
		t.Error("there is a doctor for no settings")
	}

	t.Setenv("PGHOST", filepath.Join(t.TempDir(), "nobody"))
	path := writeSettings(t, "varve.yaml",
		"listeners: PLAINTEXT://127.0.0.1:0\nvarve.http.listen: 127.0.0.1:0\nno.such.setting: 1\n")
	found, err := doctorSays(t, "--config", path)
	if _, asked := found["Postgres"]; err == nil || asked || found["settings"].Status != doctor.DiagnosisError {
		t.Errorf("without a URL of Postgres: %v\n%+v", err, found)
	}
}

// TestDoctorNamesSectionsThatExist: each section of the documentation that a diagnosis names is
// there.
func TestDoctorNamesSectionsThatExist(t *testing.T) {
	useProcesses(t)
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
