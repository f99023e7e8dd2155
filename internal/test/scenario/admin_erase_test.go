package scenario

import (
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// post returns the status that a user gets for a request.
func (r *apiRig) post(user, path, body string) int {
	request := callOf(path, body)
	request.SetBasicAuth(user, r.users.Passwords[user])
	return statusOf(r.door.ServeAPI, request)
}

var erasureRoutes = []string{"topics/erase", "topics/erase-status", "topics/erase-close"}

// apiErasesNothingByDefault: not even for a super user.
func apiErasesNothingByDefault(r *apiRig) {
	r.fill("people", 1, kgo.KeyStringRecord(forgotten, "a"))
	mustRefuse(r.t, "varve.api.erase.enable=true", r.as("admin", "topic erase people --key "+forgotten)...)
	for _, path := range erasureRoutes {
		if status := r.post("admin", path, `{"topic": "people"}`); status != http.StatusForbidden {
			r.t.Errorf("%s has the status %d", path, status)
		}
		r.awaitAudit(`"User:admin".*/api/v1/` + path + `".*"DENIED"`)
	}
}

// TestEraseThroughTheAPI: each of the two permissions alone is refused. With both, the key leaves
// the disk and the bucket, and the audit log says who has asked, without the key.
func TestEraseThroughTheAPI(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	logDir := filepath.Join(t.TempDir(), "log")
	r := startAPIRig(t, map[string]string{"varve.api.erase.enable": "true", "log.dirs": logDir,
		"varve.metadata.standby.lag.ms": "0"})
	files := &tieredCluster{t: t, sql: testpg.Connect(t, r.database), bucket: strings.TrimPrefix(r.bucket, "file://"),
		logDirs: []string{logDir}}
	r.fill("people", 1, kgo.KeyStringRecord("a", "1"), kgo.KeyStringRecord(forgotten, forgotten),
		kgo.KeyStringRecord("b", "2"))
	im, err := r.store.Snapshot(t.Context())
	check(t, err)
	people := im.ByName["people"]
	check(t, r.store.WantUploads(t.Context(), people.ID, []int32{0}))
	testwait.Until(t, processTime, "the bucket has the records", func() bool {
		end, _ := r.store.UploadedEnd(t.Context(), people.Partitions[0].TopicPartition)
		return end == 3
	})
	r.fill("others", 1, kgo.KeyStringRecord("a", "1"))

	const erase = "topic erase people --key " + forgotten
	wantRefused := func(topic string) {
		t.Helper()
		for _, path := range erasureRoutes {
			if status := r.post("alice", path, `{"topic": "`+topic+`"}`); status != http.StatusForbidden {
				t.Errorf("%s of %s has the status %d", path, topic, status)
			}
		}
	}
	r.allow(kmsg.ACLOperationDelete, admin.TopicResource("others"))
	wantRefused("others")
	r.needs(erase, kmsg.ACLOperationAlter, admin.ClusterResource)
	wantRefused("people")
	r.needs(erase, kmsg.ACLOperationDelete, admin.TopicResource("people"))

	for body, want := range map[string]int{
		`"keys": []`:                       422,
		`"keys": [""]`:                     422,
		`"keys": ["not base64"]`:           422,
		`"keys": ["YQ=="], "dryrun": true`: 422,
		`"keys": ["` + strings.Repeat("AAAA", 1<<17) + `"], "validate_only": true`: 200,
		`"keys": ["` + strings.Repeat("AAAA", 1<<18) + `"]`:                        400,
	} {
		if status := r.post("alice", "topics/erase", `{"topic": "people", `+body+`}`); status != want {
			t.Errorf("%.40s has the status %d, want %d", body, status, want)
		}
	}
	mustRefuse(t, "ask for less at a time", r.as("alice", "topic erase people --key "+strings.Repeat("a", 1<<20))...)
	mustSay(t, "no record, --key number [2]", r.as("alice", erase+" --key nobody --dry-run")...)
	mustSay(t, "1 to 1 found", r.as("alice", erase+" --dry-run")...)
	r.awaitAudit(`"resource":"people","detail":"dry run \S+ of 1 key","decision":"ALLOWED"`)
	if n := testpg.Count(t, r.database, `SELECT count(*) FROM erasure`); n != 0 || files.holders() == nil {
		t.Fatalf("refusals and a dry run leave %d erasures, and the key in %q", n, files.holders())
	}

	said, err := files.finish(testcli.StartProgram(t, r.as("alice", erase)...))
	if err != nil || !strings.Contains(said, "by User:alice from 127.0.0.1") || files.holders() != nil {
		t.Fatalf("%v, the key is in %q\n%s", err, files.holders(), said)
	}
	mustSay(t, "a\nb\n", words("topic consume people --num 2 --format %k\\n --brokers", r.addr, "--command-config",
		r.users.File("admin", "client.properties"))...)

	id := regexp.MustCompile(`erasure (\S+) has begun`).FindStringSubmatch(said)[1]
	mustSay(t, `"complete": true`, r.as("alice", "topic erase people --format json --receipt "+id)...)
	mustRefuse(t, "give that name", r.as("alice", "topic erase others --receipt "+id)...)
	r.awaitAudit(`"User:alice".*"/api/v1/topics/erase","operation":"DELETE".*"resource":"people","detail":"erasure ` +
		id + ` of 1 key","decision":"ALLOWED","errorCode":"NONE"`)
	audit, err := os.ReadFile(r.audit)
	check(t, err)
	key := []byte(forgotten)
	for _, form := range []string{forgotten, hex.EncodeToString(key), base64.StdEncoding.EncodeToString(key)} {
		if strings.Contains(string(audit)+said, form) {
			t.Errorf("the audit log or the command shows the key as %s", form)
		}
	}
}

// TestTheAPIHasItsOwnSetting: it follows the console unless varve.api.enable says otherwise.
func TestTheAPIHasItsOwnSetting(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	no := testcli.Off("the settings are under test")
	for name, c := range map[string]struct {
		set          map[string]string
		console, api int
	}{
		"neither":     {map[string]string{"varve.console.enable": no}, 404, 404},
		"the API":     {map[string]string{"varve.console.enable": no, "varve.api.enable": "true"}, 404, 200},
		"the console": {map[string]string{"varve.api.enable": no}, 200, 404},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startAPIRig(t, c.set)
			page := callOf("", "")
			page.Method, page.URL.Path = http.MethodGet, "/console/login"
			console, api := statusOf(r.door.ServeConsole, page), r.post("admin", "topics/deleted", "{}")
			if console != c.console || api != c.api {
				t.Errorf("the console has the status %d, and the API %d", console, api)
			}
		})
	}
}
