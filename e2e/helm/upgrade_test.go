//go:build e2e

package helm

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testminio"
)

// TestScaleOutAndIn: 3, 5, 3, 5 and 3 brokers with TLS and all listeners. No pod that stays restarts.
func TestScaleOutAndIn(t *testing.T) {
	testenv.All(t)
	store := testminio.Start(t)
	store.Bucket(t, "varve")
	r := newRelease(t)
	r.secrets[secretKey{"bucket", "AWS_ACCESS_KEY_ID"}] = store.AccessKey
	r.secrets[secretKey{"bucket", "AWS_SECRET_ACCESS_KEY"}] = store.SecretKey
	r.values = []string{required, secure, exposed, fmt.Sprintf(`bucket: {existingSecret: bucket, url: %q}`,
		"s3://varve?region=us-east-1&path-style=true&endpoint=http://"+store.Endpoint)}
	r.create(core+"/secrets", "metadata: {name: tls}\nstringData: {tls.crt: a, tls.key: b, ca.crt: c}")
	r.refuse("the Secret has no tls-combined.pem", `{}`)
	r.upgrade(`tls: {keystoreKey: tls.crt, privateKeyKey: tls.key}`)
	r.awaitPods(3)
	r.writeAndRead("external")
	logs := ""
	for _, p := range r.pods {
		logs += read(t, filepath.Join(p.dir, "log"))
	}
	if !strings.Contains(logs, "User:admin") {
		t.Error("the audit log lacks the new topic")
	}

	for round, scaleIn := range []func(){
		func() { r.upgrade(`replicas: 3`) },
		func() { r.helm("", nil, "rollback", "varve") },
	} {
		r.upgrade(`replicas: 5`) // the second time over kept volumes
		r.awaitPods(5)
		r.await("five brokers have replicas", func() bool { return r.holders() == 5 })
		r.writeAndRead("kafka")

		scaleIn()
		if n := r.holders(); n != 3 {
			t.Errorf("%d brokers have replicas when the pods go", n)
		}
		r.awaitPods(3)
		r.await("the others are unregistered", func() bool { return len(r.image().Brokers) == 3 })
		r.writeAndRead("external")
		r.expectBrokers(5 + 2*round)
	}
}

// TestFailedScaleIn: whichever step fails, all brokers are in use afterwards.
func TestFailedScaleIn(t *testing.T) {
	testenv.All(t)
	r := newRelease(t)
	r.values = []string{required, insecure, noBucket}
	r.upgrade(`{replicas: 4, settings: {varve.undelete.ms: 0}}`)
	r.awaitPods(4)
	r.writeAndRead("kafka")

	r.refuse("would lower", `replicas: 2`)
	r.admin("kafka", "", "topic", "create", "wide", "-r", "4")
	r.refuse("replication factor 4", `replicas: 3`)
	r.admin("kafka", "", "topic", "delete", "wide")
	r.expectBrokers(4)

	// The drain waits for a broker, until first the hook's time ends and then Helm's.
	r.down["varve-0"] = true
	r.awaitPods(4)
	r.refuse("not drained in time", `{replicas: 3, hooks: {timeoutSeconds: 4}}`)
	r.expectBrokers(4)
	r.refuse("pre-upgrade hooks failed", `replicas: 3`, "--timeout=8s")
	clear(r.down)
	r.awaitPods(4)
	r.await("the hook cancels the drain", func() bool { return !r.image().Brokers[3].Draining })

	// The drain succeeds, and the API server rejects the StatefulSet.
	r.refuse("Invalid value", `{replicas: 3, resources: {requests: {cpu: 3}, limits: {cpu: 2}}}`)
	r.expectBrokers(5, 3)
	r.helm("", nil, "rollback", "varve", "1")
	r.expectBrokers(5)

	// kubectl scale drains nothing. The next upgrade makes up for it.
	r.admin("kafka", "", "topic", "create", "more", "-p", "8")
	r.patch(statefulSet+"/scale", `{"spec": {"replicas": 3}}`)
	r.awaitPods(3)
	r.upgrade(`replicas: 3`)
	r.await("broker 3 is unregistered", func() bool { return len(r.image().Brokers) == 3 })
	r.writeAndRead("kafka")
	r.upgrade(`replicas: 4`, "--force-conflicts")
	r.awaitPods(4)
	r.expectBrokers(6)
}

// TestChangedValues: volumes grow, and no upgrade stops a second broker.
func TestChangedValues(t *testing.T) {
	testenv.All(t)
	r := newRelease(t)
	const classes = "/apis/storage.k8s.io/v1/storageclasses"
	r.create(classes, "metadata: {name: fast}\nprovisioner: example.com/test")
	r.values = []string{required, insecure, noBucket}
	r.upgrade(`{storage: {className: fast}, hooks: {timeoutSeconds: 8}}`)
	r.awaitPods(3)
	r.writeAndRead("kafka")

	r.refuse("cannot change their class", `storage: {className: slow}`)
	r.refuse("cannot shrink", `storage: {size: 1Gi}`)
	r.refuse("num.partitons", `settings: {num.partitons: 2}`)
	r.refuse("allowVolumeExpansion", `storage: {size: 1Ti}`)
	r.patch(classes+"/fast", `{"allowVolumeExpansion": true}`)
	r.upgrade(`{storage: {size: 1Ti}, replicas: 4}`)
	r.awaitPods(4)
	for _, c := range r.claims() {
		if size := c.Spec.Resources.Requests.Storage; size != "1Ti" {
			t.Errorf("%s has %s", c.Metadata.Name, size)
		}
	}

	r.down["varve-0"] = true
	r.awaitPods(4)
	r.refuse("varve-0 is not ready", `settings: {num.partitions: 2}`)
	r.upgrade(`{settings: {num.partitions: 2}, updateStrategy: OnDelete}`)
	r.expectBrokers(4)
	r.do("DELETE", core+"/pods/varve-0", "", new(any))
	clear(r.down)
	r.upgrade(`{updateStrategy: RollingUpdate, hooks: {timeoutSeconds: 240}}`)
	r.awaitPods(4)
	r.expectBrokers(8)
	r.writeAndRead("kafka")
}

// TestUpgradeOfTheReleasedChart starts with the released chart and brokers, and ends with racks and
// a dedicated listener.
func TestUpgradeOfTheReleasedChart(t *testing.T) {
	testenv.All(t)
	tree := releasedTree(t, ".")
	run(t, tree, "go", "build", "-o", "varve", "./cmd/varve")
	r := newRelease(t)
	r.images["registry.example.com/varve:1"] = filepath.Join(tree, "varve")
	r.chart, r.values = chartIn(tree), []string{required, secure}
	r.upgrade(noBucket, "--server-side=false") // as Helm 3 does
	r.awaitPods(3)
	r.writeAndRead("kafka")

	r.chart = chartIn(testcluster.Root(t))
	r.refuse("would now delete records", `{image: {tag: "2"}, settings: {log.retention.hours: 24}}`)
	r.refuse("by way of standby", `{image: {tag: "2"}, interBrokerListener: dedicated}`)
	for _, values := range []string{`image: {tag: "2"}`, `interBrokerListener: standby`, exposed} {
		r.upgrade(values, "--reuse-values")
		r.awaitPods(3)
		r.writeAndRead("kafka")
	}
	r.expectBrokers(12)
}

// TestOnlyANewReleaseGetsIntelligentTiering has no pods, so nothing asks Amazon.
func TestOnlyANewReleaseGetsIntelligentTiering(t *testing.T) {
	testenv.All(t)
	const class = "INTELLIGENT_TIERING"
	stopped := []string{required, insecure, `{replicas: 0, hooks: {enabled: false}}`}
	if strings.Contains(render(t, stopped...), class) {
		t.Error("helm template, which cannot tell a new release, sets the class")
	}

	r := newRelease(t)
	want := func(isSet bool, when string) {
		t.Helper()
		var config struct{ Data map[string]string }
		r.do("GET", core+"/configmaps/varve", "", &config)
		if strings.Contains(config.Data["varve.yaml"], class) != isSet {
			t.Errorf("%s:\n%s", when, config.Data["varve.yaml"])
		}
	}

	r.values = stopped
	r.upgrade(`{}`)
	want(true, "after the installation")
	r.upgrade(`settings: {num.partitions: 2}`)
	want(true, "after an upgrade")
	r.upgrade(`settings: {varve.tier.storage.class: GLACIER_IR}`)
	want(false, "with another class")

	r.helm("", nil, "uninstall", "varve")
	r.values = stopped
	r.upgrade(`bucket: {url: "s3://varve?endpoint=https://minio.test"}`)
	want(false, "on another store")
	r.values = stopped
	r.upgrade(`{}`)
	want(false, "after an upgrade of a release without the class")
}
