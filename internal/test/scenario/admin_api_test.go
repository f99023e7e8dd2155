package scenario

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/backup"
	"varve/console"
	"varve/internal/admin"
	"varve/internal/base/logging"
	"varve/internal/bucket/buckets"
	"varve/internal/cli/connect"
	"varve/internal/httpapi"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/security"
)

// An apiRig is a broker with logins and ACLs, whose HTTP port commands can reach.
type apiRig struct {
	*consoleRig
	url    string
	audit  string // path of the audit log
	bucket string // its URL
}

// startAPIRig starts the broker. more has further settings.
func startAPIRig(t *testing.T, more map[string]string) *apiRig {
	r := &apiRig{audit: filepath.Join(t.TempDir(), "audit.log"), bucket: "file://" + t.TempDir()}
	r.consoleRig = startConsoleRig(t, map[string]string{"varve.audit.log": r.audit, "varve.bucket.url": r.bucket,
		"varve.backup.interval.ms": "300", "remote.log.manager.task.interval.ms": "100",
		"log.retention.check.interval.ms": "100"}, more)
	server := httpapi.NewServer(prometheus.NewRegistry(), r.door, slog.New(slog.DiscardHandler))
	web := httptest.NewServer(server.Server.Handler)
	t.Cleanup(web.Close)
	r.url = web.URL
	return r
}

// TestAdminAPI tells its stories on one broker.
func TestAdminAPI(t *testing.T) {
	t.Parallel()
	r := startAPIRig(t, nil)
	for _, story := range []struct {
		name string
		tell func(*apiRig)
	}{
		{"a deleted topic comes back for who has deleted it", apiRestoresTopics},
		{"a reader forks, and gets no removed records by that", apiForksAndRestoresRecords},
		{"removed records come back only for who may see the settings", apiWantsTheRightToSettings},
		{"a group goes back", apiSetsAGroupBack},
		{"erasure is off", apiErasesNothingByDefault},
		{"strangers and browsers stay out", apiKeepsOut},
		{"the gate of the console counts, and calls are bounded", apiHasGateAndBounds},
	} {
		t.Run(story.name, func(t *testing.T) {
			own := *r.consoleRig
			own.t = t
			story.tell(&apiRig{&own, r.url, r.audit, r.bucket})
		})
	}
}

// as returns the words of a command that a user gives.
func (r *apiRig) as(user, command string) []string {
	return words(command, "--admin-url", r.url, "--brokers", r.addr, "--command-config",
		r.users.File(user, "client.properties"))
}

// allow gives alice a right, and waits until the broker knows of it.
func (r *apiRig) allow(operation kmsg.ACLOperation, on security.Resource) {
	r.t.Helper()
	r.must(r.store.CreateACLs(r.t.Context(), []metadata.ACL{{Resource: on.Type, Name: on.Name, Host: "*", Allow: true,
		Pattern: kmsg.ACLResourcePatternTypeLiteral, Principal: "User:alice", Operation: operation}}))
	acls := &security.Authorizer{Access: r.door.Access}
	testwait.Until(r.t, processTime, "the broker knows the ACL", func() bool {
		return acls.Allows("User:alice", "127.0.0.1", operation, on)
	})
}

// needs sees alice's command refused for the lack of a right, and then gives her that right.
func (r *apiRig) needs(command string, operation kmsg.ACLOperation, on security.Resource) {
	r.t.Helper()
	what := map[kmsg.ACLResourceType]string{kmsg.ACLResourceTypeTopic: fmt.Sprintf("topic %q", on.Name),
		kmsg.ACLResourceTypeCluster: "the cluster",
		kmsg.ACLResourceTypeGroup:   "a group, which the audit log names"}[on.Type]
	mustRefuse(r.t, fmt.Sprintf("User:alice lacks the right %s on %s", operation, what), r.as("alice", command)...)
	r.awaitAudit(fmt.Sprintf(`"User:alice".*"HTTP".*"operation":"%s".*"resource":"%s".*"DENIED"`, operation, on.Name))
	r.allow(operation, on)
}

func (r *apiRig) awaitAudit(line string) {
	r.t.Helper()
	testwait.Until(r.t, processTime, "the audit log has "+line, func() bool {
		text, _ := os.ReadFile(r.audit)
		return regexp.MustCompile(line).Match(text)
	})
}

func (r *apiRig) commit(group, topic string, offset int64) {
	r.t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, -1)
	r.must(r.admin.CommitAllOffsets(r.t.Context(), group, offsets))
}

// awaitBackupOf returns the time of a finished backup that has offsets of a group. A backup that is
// still under way may get later commits.
func (r *apiRig) awaitBackupOf(group string) (takenAt time.Time) {
	r.t.Helper()
	bucket, err := buckets.Open(r.t.Context(), r.bucket)
	r.must(err)
	testwait.Until(r.t, processTime, "a backup has the group", func() bool {
		var offsets []backup.GroupOffset
		offsets, takenAt, err = backup.OffsetsOf(r.t.Context(), bucket, group, time.Time{}, logging.NewStderr())
		return err == nil && len(offsets) > 0
	})
	return takenAt
}

func threeRecords() []*kgo.Record {
	return []*kgo.Record{kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c")}
}

func apiRestoresTopics(r *apiRig) {
	t := r.t
	r.fill("wages", 1, threeRecords()...)
	r.commit("payroll", "wages", 2)
	_, err := r.admin.DeleteTopic(t.Context(), "wages")
	r.must(err)
	mustSay(t, "no deleted topic can be restored", r.as("alice", "topic deleted")...)
	mustSay(t, "kind: topic\n topic: wages\n", r.as("admin", "topic deleted --format yaml")...)
	r.needs("tier explain wages", kmsg.ACLOperationDescribe, admin.TopicResource("wages"))
	mustSay(t, "User:admin from 127.0.0.1 DeleteTopics", r.as("alice", "tier explain wages")...)

	// All rights on the name do not open a topic that somebody else has deleted.
	const restore = "topic restore wages --as wages-back"
	r.needs(restore, kmsg.ACLOperationRead, admin.TopicResource("wages"))
	r.needs(restore, kmsg.ACLOperationDelete, admin.TopicResource("wages"))
	r.needs(restore, kmsg.ACLOperationCreate, admin.TopicResource("wages-back"))
	r.needs(restore, kmsg.ACLOperationWrite, admin.TopicResource("wages-back"))
	mustRefuse(t, "is not who has deleted the topic", r.as("alice", restore)...)
	mustSay(t, "topic wages is back\n", r.as("admin", "topic restore wages")...)
	r.awaitAudit(`"User:admin".*/api/v1/topics/restore".*"resource":"wages".*"ALLOWED","errorCode":"NONE"`)

	eventually(t, func() error {
		_, err := testcli.VarveSays(t, "topic", "delete", "wages", "--no-confirm", "--brokers", r.addr,
			"--command-config",
			r.users.File("alice", "client.properties"))
		return err
	})
	r.needs(restore, kmsg.ACLOperationRead, admin.GroupResource("payroll"))
	r.needs(restore, kmsg.ACLOperationRead, admin.TopicResource("wages-back"))
	mustSay(t, "topic wages-back is back\n", r.as("alice", restore)...)
}

func apiForksAndRestoresRecords(r *apiRig) {
	t := r.t
	r.fill("orders", 1, threeRecords()...)
	const fork = "topic fork orders check --offset 0:2"
	r.needs(fork, kmsg.ACLOperationRead, admin.TopicResource("orders"))
	mustSay(t, "what goes next is left out", r.as("alice", "tier explain orders")...)
	r.needs(fork, kmsg.ACLOperationDescribeConfigs, admin.TopicResource("orders"))
	r.needs(fork, kmsg.ACLOperationCreate, admin.TopicResource("check"))
	r.needs(fork, kmsg.ACLOperationWrite, admin.TopicResource("check"))
	mustSay(t, "0 0 to 1 0.0\ntopic check has these records", r.as("alice", fork)...)
	r.awaitAudit(`"resource":"check","detail":"a fork of orders","decision":"ALLOWED"`)

	var upTo kadm.Offsets
	upTo.AddOffset("orders", 0, 1, -1)
	_, err := r.admin.DeleteRecords(t.Context(), upTo)
	r.must(err)
	mustRefuse(t, "has removed records, too", r.as("alice", "topic fork orders alice.all")...)

	const restore = "topic restore orders --records --as orders-removed --format json"
	r.needs(restore, kmsg.ACLOperationDelete, admin.TopicResource("orders"))
	r.needs(restore, kmsg.ACLOperationCreate, admin.TopicResource("orders-removed"))
	r.needs(restore, kmsg.ACLOperationWrite, admin.TopicResource("orders-removed"))
	mustSay(t, `"first_offset": 0`, r.as("alice", restore)...)
	r.awaitAudit(`"detail":"the removed records of orders","decision":"ALLOWED"`)
}

func apiWantsTheRightToSettings(r *apiRig) {
	t := r.t
	r.fill("fares", 1, threeRecords()...)
	var upTo kadm.Offsets
	upTo.AddOffset("fares", 0, 3, -1)
	_, err := r.admin.DeleteRecords(t.Context(), upTo)
	r.must(err)
	r.allow(kmsg.ACLOperationRead, admin.TopicResource("fares"))
	r.allow(kmsg.ACLOperationDelete, admin.TopicResource("fares"))
	r.allow(kmsg.ACLOperationCreate, admin.TopicResource("fares-removed"))
	r.allow(kmsg.ACLOperationWrite, admin.TopicResource("fares-removed"))

	// The command prints what comes back before it copies anything. So it has not got that far.
	restore := r.as("alice", "topic restore fares --records --as fares-removed")
	said, err := testcli.VarveSays(t, restore...)
	const want = `User:alice lacks the right DESCRIBE_CONFIGS on topic "fares", whose settings the new topic gets. ` +
		"An administrator can give it with varve security acl create"
	if err == nil || err.Error() != want || said != "" {
		t.Errorf("the command prints %q, and fails with: %v\nwant only: %s", said, err, want)
	}
	im, err := r.store.Snapshot(t.Context())
	r.must(err)
	if im.ByName["fares-removed"] != nil {
		t.Error("the refused command has made its topic")
	}
	r.awaitAudit(`"User:alice".*"operation":"DESCRIBE_CONFIGS".*"resource":"fares".*"DENIED"`)

	// A dry run copies no settings.
	mustSay(t, "nothing was changed", r.as("alice", "topic restore fares --records --dry-run")...)
	r.allow(kmsg.ACLOperationDescribeConfigs, admin.TopicResource("fares"))
	mustSay(t, "topic fares-removed has these records", restore...)
}

func apiSetsAGroupBack(r *apiRig) {
	t := r.t
	r.fill("trips", 1, threeRecords()...)
	r.commit("billing", "trips", 1)
	seek := "group seek billing --at-time-of " + r.awaitBackupOf("billing").Format(time.RFC3339Nano)
	mustSay(t, "nothing was changed", r.as("admin", seek+" --dry-run")...)
	r.commit("billing", "trips", 3)

	r.needs(seek, kmsg.ACLOperationDescribe, admin.GroupResource("billing"))
	mustRefuse(t, `has no offsets of a group "billing"`, r.as("alice", seek)...)
	mustSay(t, "trips 0 3 1 -2\nthe offsets are set",
		append(r.as("admin", seek), "--save", filepath.Join(t.TempDir(), "offsets"))...)

	if err := (&admin.GroupOffsetsAt{Cluster: "another"}).CheckCluster(t.Context(), r.admin); err == nil {
		t.Error("offsets of another cluster are taken")
	}
}

// callOf returns a call as a program on the broker's machine sends it.
func callOf(path, body string) *http.Request {
	request := httptest.NewRequest(http.MethodPost, "http://localhost"+console.APIRoot+path, strings.NewReader(body))
	request.Proto = "HTTP/1.1"
	request.RemoteAddr = "127.0.0.1:50000"
	request.Header.Set("Content-Type", "application/json")
	return request
}

func statusOf(serve http.HandlerFunc, request *http.Request) int {
	answer := httptest.NewRecorder()
	serve(answer, request)
	return answer.Code
}

func apiKeepsOut(r *apiRig) {
	cookie := r.logIn("admin", "127.0.0.1").cookies[0]
	body := func(text string) func(*http.Request) {
		return func(q *http.Request) { q.Body = io.NopCloser(strings.NewReader(text)) }
	}
	for name, c := range map[string]struct {
		change func(*http.Request)
		status int
	}{
		"a program":        {func(*http.Request) {}, 200},
		"a wrong password": {func(q *http.Request) { q.SetBasicAuth("admin", "guessed") }, 401},
		"a cookie":         {func(q *http.Request) { q.Header.Del("Authorization"); q.AddCookie(cookie) }, 401},
		"a web page":       {func(q *http.Request) { q.Header.Set("Origin", "https://elsewhere.test") }, 403},
		"a form":           {func(q *http.Request) { q.Header.Set("Content-Type", "text/plain") }, 415},
		"a link":           {func(q *http.Request) { q.Method = http.MethodGet }, 405},
		"another machine":  {func(q *http.Request) { q.RemoteAddr = "192.0.2.7:50000" }, 403},
		"a large body":     {body("{}" + strings.Repeat(" ", 256<<10)), 400},
		"a mistyped field": {body(`{"prize": 1}`), 422},
	} {
		request := callOf("topics/deleted", "{}")
		request.SetBasicAuth("admin", r.users.Passwords["admin"])
		c.change(request)
		if status := statusOf(r.door.ServeAPI, request); status != c.status {
			r.t.Errorf("%s gets the status %d, want %d", name, status, c.status)
		}
	}
	r.awaitAudit(`"resource":"admin".*"SASL_AUTHENTICATION_FAILED"`)
	r.awaitAudit(`"clientHost":"192.0.2.7".*"DENIED"`)
}

func apiHasGateAndBounds(r *apiRig) {
	entered := make(chan struct{}, 8)
	release := make(chan struct{})
	calls := map[string]console.Call{
		"short": {Answer: func(context.Context, *console.Caller, []byte, io.Writer) (any, error) { return 1, nil }},
		"long": {Long: true, Answer: func(_ context.Context, _ *console.Caller, body []byte, _ io.Writer) (any, error) {
			if string(body) != "wait" {
				return 1, nil
			}
			entered <- struct{}{}
			select {
			case <-release:
			case <-time.After(processTime):
			}
			return 1, nil
		}},
	}
	withoutLogin := func(local bool) http.HandlerFunc {
		gate := console.Gate{Listener: "L", ListenerIP: netip.IPv4Unspecified(), Loopback: local}
		return console.New(console.Config{Gate: gate, Refusals: &console.Refusals{},
			Client: func(console.Person) []kgo.Opt { return slices.Clone(r.reach) }}).API(calls).ServeHTTP
	}

	open := withoutLogin(true)
	var waiting sync.WaitGroup
	for range 2 {
		waiting.Go(func() { statusOf(open, callOf("long", "wait")) })
		<-entered
	}
	rebound := callOf("short", "{}")
	rebound.Host = "rebound.test"

	got := []int{statusOf(withoutLogin(false), callOf("short", "{}")), statusOf(open, rebound),
		statusOf(open, callOf("long", "{}")), statusOf(open, callOf("short", "{}"))}
	if want := []int{403, 403, 503, 200}; !slices.Equal(got, want) {
		r.t.Errorf("a closed console, a foreign name, a third long call and a short one get %v, want %v", got, want)
	}
	close(release)
	waiting.Wait()
}

// TestAPasswordGoesOnlyWhereItIsMeant: the port in this test answers as a broker does, with text
// that a terminal would obey.
func TestAPasswordGoesOnlyWhereItIsMeant(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, _, _ := r.BasicAuth()
		w.Header().Set("Content-Type", "application/x-ndjson")
		fmt.Fprintf(w, `{"text": "user=%s;\u001b[2J"} {"result": []}`, user)
	}))
	t.Cleanup(web.Close)
	setenv(t, connect.ProfilesFileEnv, filepath.Join(t.TempDir(), "profiles.yaml"))
	kafka := web.Listener.Addr().String() // no command here asks it
	mustSay(t, "", words("profile create prod -s user=alice -s pass=secret -s brokers="+kafka)...)
	mustSay(t, "", words("profile set admin.url="+web.URL)...)

	mustSay(t, `user=alice;\x1b[2J`, words("topic deleted")...)
	mustSay(t, "user=;", words("topic deleted --admin-url", web.URL)...)
	mustRefuse(t, "give one of them", words("topic deleted --config varve.yaml --admin-url", web.URL)...)

	// 0.0.0.0 is no loopback address, and yet leads to the port of this test.
	elsewhere := strings.Replace(web.URL, "127.0.0.1", "0.0.0.0", 1)
	mustRefuse(t, "in clear text", words("topic deleted --profile prod --admin-url", elsewhere)...)

	setenv(t, "VARVE_ADMIN_URL", web.URL)
	mustSay(t, "user=;", words("topic deleted")...)
}
