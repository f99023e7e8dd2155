package cli_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"

	"varve/internal/cli"
	"varve/internal/cli/doctor"
	"varve/internal/config/configfile"
	"varve/internal/test/testcli"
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
		// The doctor rightly warns of a disk or a Postgres that other tests slow down.
		if f.Do == "use a local SSD for log.dirs" || f.Do == "run Postgres near the brokers" {
			f.Status = doctor.DiagnosisOK
		}
		bySubject[f.Subject] = f
	}
	return bySubject
}

// TestDoctor: it finds nothing that keeps a sound broker from its work, before the first start and
// while the broker runs. It leaves nothing behind.
func TestDoctor(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"varve.bucket.url": "file://" + t.TempDir(),
		"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"}
	config := testcli.WriteBrokerConfig(t, settings)
	logs := settings["log.dirs"]
	if found, err := doctorSays(t, "--config", config); err != nil ||
		found["log directory "+logs].Status != doctor.DiagnosisWarning || found["bucket"].Status != doctor.DiagnosisOK {
		t.Errorf("before the start: %v\n%+v", err, found)
	}

	p, _ := testcli.StartConfigured(t, config)
	found, err := doctorSays(t, "--config", config)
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
	p.Stop(t)
}

// TestDoctorWithoutPostgres: what fails does not keep it from looking at the rest.
func TestDoctorWithoutPostgres(t *testing.T) {
	t.Parallel()
	logs := t.TempDir()
	config := testcli.WriteBrokerConfig(t, map[string]string{"log.dirs": logs,
		"varve.bucket.url":   "file://" + t.TempDir(),
		"varve.metadata.url": "postgres://varve:hunter2@" + testcli.GoneServer(t) + "/varve"})
	found, err := doctorSays(t, "--config", config)
	if err == nil || cli.ExitCode(err) != 1 || found["Postgres"].Status != doctor.DiagnosisError ||
		found["topics"].Status != doctor.DiagnosisWarning || found["bucket"].Status != doctor.DiagnosisOK ||
		found["log directory "+logs].Status != doctor.DiagnosisOK ||
		strings.Contains(fmt.Sprint(found), "hunter2") {
		t.Errorf("%v\n%+v", err, found)
	}
}

// TestDoctorAsksNobodyUnasked: what the settings do not name is not looked for at a default
// address.
func TestDoctorAsksNobodyUnasked(t *testing.T) {
	if _, err := doctor.NewDoctor(t.Context(), &configfile.Settings{}); err == nil {
		t.Error("there is a doctor for no settings")
	}

	t.Setenv("PGHOST", filepath.Join(t.TempDir(), "nobody"))
	path := writeText(t, "varve.yaml",
		"listeners: PLAINTEXT://127.0.0.1:0\nvarve.http.listen: 127.0.0.1:0\nno.such.setting: 1\n")
	found, err := doctorSays(t, "--config", path)
	if _, asked := found["Postgres"]; err == nil || asked || found["settings"].Status != doctor.DiagnosisError {
		t.Errorf("without a URL of Postgres: %v\n%+v", err, found)
	}
}

// TestDoctorNamesSectionsThatExist: each section of the documentation that a diagnosis names is
// there.
func TestDoctorNamesSectionsThatExist(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("doctor/*.go")
	if err != nil || len(files) < 2 {
		t.Fatal(files, err)
	}
	heading := regexp.MustCompile(`(?m)^#+ (.*)$`)
	for _, file := range files {
		code, err := os.ReadFile(file)
		check(t, err)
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
