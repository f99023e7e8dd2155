package cli_test

import (
	"archive/zip"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config/configfile"
)

// unzipped returns the files of a bundle by name.
func unzipped(t *testing.T, path string) map[string]string {
	t.Helper()
	archive, err := zip.OpenReader(path)
	check(t, err)
	defer archive.Close()

	files := map[string]string{}
	for _, f := range archive.File {
		text, err := fs.ReadFile(archive, f.Name)
		if err != nil || strings.HasSuffix(f.Name, ".json") && !json.Valid(text) {
			t.Fatalf("%s: %v\n%s", f.Name, err, text)
		}
		files[f.Name] = string(text)
	}
	return files
}

// makesBundle plants secrets wherever one can be, and searches the bundle for them. Each has the
// word planted.
func (a *administrator) makesBundle(t *testing.T) {
	client := a.Client(t)
	mustSay(t, "OK", words("topic create bundled")...)
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "bundled", At: 1, LeaderEpoch: -1, Metadata: "planted-offset"})
	record := &kgo.Record{Topic: "bundled", Key: []byte("planted-key"), Value: []byte("planted-value")}
	check(t, client.ProduceSync(t.Context(), record).FirstErr())
	check(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), "bundlers", offsets))

	settings, err := configfile.SettingsInFile(a.Config)
	check(t, err)
	ofBroker := settings["delegation.token.secret.key"] // is its password, too
	ofAdmin, err := os.ReadFile(filepath.Join(a.Dir, "admin", "password"))
	check(t, err)
	setenv(t, "VARVE_BUCKET_URL", "minio://key:planted-bucket@store.invalid/logs")
	setenv(t, "VARVE_SSL_KEY_PASSWORD", `planted "key" word`)
	setenv(t, "AWS_SECRET_ACCESS_KEY", "planted/aws")

	// The log has the secrets that the command knows in any place, and others in their usual ones.
	log := writeText(t, "varve.log", a.Said()+fmt.Sprintln("said", ofBroker, string(ofAdmin), "planted-bucket")+
		`said "planted \"key\" word" and planted%2Faws
url=postgres://varve:planted@db/varve?sslpassword=planted&x=1 PGPASSWORD=planted secret='planted too'
login required username="a" password="planted \" planted"; error="password=\"planted too\""
{"client_secret": "planted"} Authorization: Bearer planted
-----BEGIN PRIVATE KEY-----
planted
-----END PRIVATE KEY-----
the last line
`)
	path := filepath.Join(t.TempDir(), "bundle.zip")
	web := a.Address("http")
	line := words("debug bundle -o", path, "--config", a.Config, "--http", web, "--log", log, "--log", log+".gone")
	mustSay(t, "1 missing", line...)
	mustRefuse(t, "file exists", line...)

	files := unzipped(t, path)
	for name, want := range map[string]string{"status.json": "healthy", "status-by-postgres.json": "healthy",
		"brokers.json": "log.dirs", "topics.json": "bundled", "groups.json": `"bundled-0": 1`, "users.json": "alice",
		"acls.json": "User:alice", "quotas.json": "[", "settings.json": "varve.bucket.url",
		"about.json": "varve.log.gone", "http-1/metrics.txt": "go_goroutines", "http-1/goroutines.txt": "goroutine",
		"log-1/varve.log": "the last line"} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %s:\n%.500s", name, want, files[name])
		}
	}
	for name, text := range files {
		for line := range strings.Lines(text) {
			if strings.Contains(line, "planted") || strings.Contains(line, ofBroker) ||
				strings.Contains(line, string(ofAdmin)) {
				t.Errorf("%s has a secret: %s", name, line)
			}
		}
	}
}
