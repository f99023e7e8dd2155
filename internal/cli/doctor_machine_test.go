package cli_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/cli/certs"
	"varve/internal/cli/doctor"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// inShell gives a line to a shell in which varve is this program. env is added to the environment.
func inShell(t *testing.T, line string, env ...string) (stdout, stderr string, err error) {
	t.Helper()
	testenv.CI(t)
	self, err := os.Executable()
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()

	var out, errs bytes.Buffer
	shell := exec.CommandContext(ctx, "sh", "-c", `varve() { "$0" "$@"; }; `+line, self)
	shell.Env = slices.Concat(testcli.Environment(t), env, []string{testcli.AsProgram + "=1"})
	shell.Stdout = &out
	shell.Stderr = &errs
	shell.WaitDelay = processTime // the shell's children may outlive it
	err = shell.Run()
	return out.String(), errs.String(), err
}

// machineSettings writes the file of a broker whose ports the system chooses, and returns its path.
// lines may set these and other settings.
func machineSettings(t *testing.T, lines ...string) string {
	t.Helper()
	return writeText(t, "varve.properties", strings.Join(append([]string{"node.id=1", "log.dirs=" + t.TempDir(),
		"listeners=PLAINTEXT://127.0.0.1:0", "varve.http.listen=127.0.0.1:0"}, lines...), "\n")+"\n")
}

// wantDiagnosis fails the test unless f has a status, and a text in what was found.
func wantDiagnosis(t *testing.T, f doctor.Diagnosis, status, found string) {
	t.Helper()
	if f.Status != status || !strings.Contains(f.Found, found) {
		t.Errorf("%+v, want %s: %s", f, status, found)
	}
}

// obey runs the command with which a diagnosis ends.
func obey(t *testing.T, f doctor.Diagnosis) {
	t.Helper()
	command := f.Do
	if _, after, hasWords := strings.Cut(f.Do, ": "); hasWords {
		command = after
	}
	if stdout, stderr, err := inShell(t, command); err != nil || command == "" {
		t.Fatalf("%+v: %v\n%s%s", f, err, stdout, stderr)
	}
}

// TestDoctorTriesThePorts: it tells a port that another program holds from a free one, and from one
// that the broker holds itself.
func TestDoctorTriesThePorts(t *testing.T) {
	t.Parallel()
	const kafkaPort, httpPort = "port of PLAINTEXT", "HTTP port"
	database := "varve.metadata.url=" + testpg.URL(t)
	at := func(kafka, web string, more ...string) string {
		return machineSettings(t, append([]string{database, "listeners=PLAINTEXT://" + kafka,
			"varve.http.listen=" + web}, more...)...)
	}
	kafka := testcluster.FreeAddress(t)
	web := testcluster.FreeAddress(t)

	held := testcli.GoneServer(t)
	found, err := doctorSays(t, "--config", at(held, web))
	wantDiagnosis(t, found[kafkaPort], doctor.DiagnosisError, "another program holds "+held)
	wantDiagnosis(t, found[httpPort], doctor.DiagnosisOK, web+" is free")
	if _, port, _ := strings.Cut(held, ":"); err == nil || !strings.HasSuffix(found[kafkaPort].Do, " :"+port) {
		t.Errorf("%v: %+v", err, found[kafkaPort])
	}

	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "Welcome")
	}))
	defer site.Close()
	found, _ = doctorSays(t, "--config", at(kafka, site.Listener.Addr().String()))
	wantDiagnosis(t, found[kafkaPort], doctor.DiagnosisOK, kafka+" is free")
	wantDiagnosis(t, found[httpPort], doctor.DiagnosisError, "another program holds "+site.Listener.Addr().String())

	// The broker gets the ports that the doctor has tried.
	own := at(kafka, web)
	testcli.StartConfigured(t, own)
	found, _ = doctorSays(t, "--config", own)
	wantDiagnosis(t, found[kafkaPort], doctor.DiagnosisOK, "broker 1 runs")
	wantDiagnosis(t, found[httpPort], doctor.DiagnosisOK, "broker 1 runs")

	// Somebody has copied the file for a second broker, or Postgres is away.
	for _, change := range []string{"node.id=2",
		"varve.metadata.url=postgres://varve@" + testcli.GoneServer(t) + "/varve"} {
		found, _ = doctorSays(t, "--config", at(kafka, web, change))
		wantDiagnosis(t, found[kafkaPort], doctor.DiagnosisWarning, kafka+" is in use")
		wantDiagnosis(t, found[httpPort], doctor.DiagnosisWarning, web+" is in use")
	}
}

// TestDoctorReadsCertificates: it finds a certificate that is missing, over, near its end or for
// another host, and the command that it prints mends each of them.
func TestDoctorReadsCertificates(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const subject = "certificate of SSL"
	dir := filepath.Join(t.TempDir(), "the broker's")
	file := filepath.Join(dir, "broker.pem")
	issue := func(lifetime time.Duration, hosts ...string) {
		t.Helper()
		if _, err := certs.MakeCertificate(dir, "broker", hosts, lifetime); err != nil {
			t.Fatal(err)
		}
	}
	path := machineSettings(t, "varve.metadata.url="+testpg.URL(t), "ssl.keystore.location="+file,
		"ssl.truststore.location="+filepath.Join(dir, "ca.pem"), "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0")
	look := func(subject string) doctor.Diagnosis {
		t.Helper()
		found, _ := doctorSays(t, "--config", path)
		return found[subject]
	}
	mend := func(status, found string) {
		t.Helper()
		f := look(subject)
		wantDiagnosis(t, f, status, found)
		obey(t, f)
		wantDiagnosis(t, look(subject), doctor.DiagnosisOK, "valid until")
	}

	issue(-time.Hour, "127.0.0.1")
	mend(doctor.DiagnosisError, "it ended on")
	check(t, os.Remove(file))
	mend(doctor.DiagnosisError, "broker.pem")
	issue(10*24*time.Hour, "broker.invalid", "127.0.0.1")
	mend(doctor.DiagnosisWarning, "valid until")
	if renewed, err := doctor.FirstCertificate(file); err != nil || renewed.VerifyHostname("broker.invalid") != nil ||
		renewed.Subject.CommonName != "broker" {
		t.Errorf("the new certificate has lost a host or its owner: %v", err)
	}

	issue(365*24*time.Hour, "broker.invalid")
	testcli.StartConfigured(t, path)
	f := look("listener SSL")
	wantDiagnosis(t, f, doctor.DiagnosisError, "the certificate is not for 127.0.0.1")
	obey(t, f)
	eventually(t, func() error { // the broker looks at the file from time to time
		if f := look("listener SSL"); !strings.HasPrefix(f.Found, "this cluster answers") {
			return fmt.Errorf("%+v", f)
		}
		return nil
	})

	// The command would put a certificate of the wrong authority in the place of this one.
	foreign, err := certs.MakeCertificate(t.TempDir(), "broker", []string{"127.0.0.1"}, time.Hour)
	if err != nil || os.Rename(foreign, file) != nil {
		t.Fatal("no foreign certificate:", err)
	}
	if f := look(subject); f.Status != doctor.DiagnosisWarning || !strings.HasPrefix(f.Do, "write a new file") {
		t.Errorf("%+v", f)
	}
}

// TestDoctorUnderALimitOfFiles: it judges the limit of its shell by the partitions on the disk.
func TestDoctorUnderALimitOfFiles(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	logs := filepath.Join(t.TempDir(), "my logs")
	path := machineSettings(t, "log.dirs="+logs)
	under := func(limit int) map[string]doctor.Diagnosis {
		t.Helper()
		said, stderr, err := inShell(t, fmt.Sprintf("ulimit -n %d && varve doctor --format json --config %s", limit,
			textfmt.ShellWord(path)))
		return diagnosesIn(t, said, fmt.Errorf("%w: %s", err, stderr))
	}

	found := under(1024)
	f := found["open files"]
	wantDiagnosis(t, f, doctor.DiagnosisWarning, "may have 1024; there are 0 segments")
	if !strings.Contains(f.Why, "512 connections") || !strings.HasSuffix(f.Do, ": ulimit -n 100000") {
		t.Errorf("%+v", f)
	}
	if f := found["settings"]; !strings.HasSuffix(f.Do, ": varve config check "+textfmt.ShellWord(path)) {
		t.Errorf("without a URL of Postgres: %+v", f)
	}

	// The directory comes from the doctor's command, and the partitions fit the limit exactly.
	obey(t, found["log directory "+logs])
	addPartition := func(number int) {
		t.Helper()
		dir := filepath.Join(logs, fmt.Sprint("flights-", number))
		check(t, os.Mkdir(dir, 0o700))
		check(t, os.WriteFile(filepath.Join(dir, "00000000000000000000.log"), nil, 0o600))
	}
	for number := range 512 {
		addPartition(number)
	}
	wantDiagnosis(t, under(4096)["open files"], doctor.DiagnosisOK, "may have 4096; there are 512 segments")
	addPartition(512)
	wantDiagnosis(t, under(4096)["open files"], doctor.DiagnosisWarning, "513 segments")
}
