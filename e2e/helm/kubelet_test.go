//go:build e2e

package helm

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"syscall"

	"varve/internal/test/testcluster"
)

// A kubelet stands in for the scheduler, the provisioner, and the kubelets of five nodes in three
// zones. Pod N runs on node N. It acts only in sync, on the test's goroutine.
type kubelet struct {
	*controlPlane
	dir     string
	secrets map[secretKey]string
	images  map[string]string      // binaries, where they are not this tree's
	pods    map[string]*runningPod // by name. They stay after their end, as their volumes do
	down    map[string]bool        // pods whose brokers do not run
	starts  int                    // of brokers
}

type runningPod struct {
	*pod
	uid, status string
	exited      chan error // of a Job's pod
}

type podObject struct {
	Metadata objectMeta
	Spec     podSpec
}

type claimObject struct {
	Metadata objectMeta
	Spec     struct {
		Resources struct{ Requests struct{ Storage string } }
	}
	Status struct{ Phase string }
}

func newKubelet(c *controlPlane, secrets map[secretKey]string) *kubelet {
	k := &kubelet{controlPlane: c, dir: c.t.TempDir(), secrets: secrets, images: map[string]string{},
		pods: map[string]*runningPod{}, down: map[string]bool{}}
	mux := http.NewServeMux()
	mux.HandleFunc("/containerLogs/{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, filepath.Join(k.dir, r.PathValue("pod"), "log"))
	})
	logs := httptest.NewTLSServer(mux)
	c.t.Cleanup(logs.Close)
	host, port, _ := net.SplitHostPort(logs.Listener.Addr().String())
	for i := range 5 {
		c.create("/api/v1/nodes", `
metadata: {name: node-%d, labels: {topology.kubernetes.io/zone: zone-%d}}
status: {addresses: [{type: InternalIP, address: %q}], daemonEndpoints: {kubeletEndpoint: {Port: %s}}}`,
			i, i%3, host, port)
	}
	c.t.Cleanup(func() {
		for _, p := range k.pods {
			p.terminate()
			p.remove()
		}
	})
	return k
}

func (k *kubelet) claims() []claimObject {
	var list struct{ Items []claimObject }
	k.do("GET", core+"/persistentvolumeclaims", "", &list)
	return list.Items
}

// sync takes one step for each claim and pod, and returns how many brokers' pods exist.
func (k *kubelet) sync() (brokers int) {
	for _, c := range k.claims() {
		if c.Status.Phase != "Bound" {
			k.patch(core+"/persistentvolumeclaims/"+c.Metadata.Name+"/status", `{"status": {"phase": "Bound"}}`)
		}
	}
	var list struct{ Items []podObject }
	k.do("GET", core+"/pods", "", &list)
	for _, o := range list.Items {
		name := o.Metadata.Name
		p, path := k.pods[name], core+"/pods/"+name
		if o.Metadata.Labels["job-name"] == "" {
			brokers++
		}
		// A write fails if the pod has gone meanwhile. The next step sees that.
		switch {
		case o.Metadata.Deleted != "":
			if p != nil {
				p.terminate()
			}
			_ = k.try("DELETE", path, "gracePeriodSeconds: 0\npreconditions: {uid: "+o.Metadata.UID+"}", new(any))
		case o.Spec.Node == "":
			_ = k.try("POST", path+"/binding", fmt.Sprintf("metadata: {name: %s}\ntarget: {name: node-%s}", name,
				o.Metadata.Labels["apps.kubernetes.io/pod-index"]), new(any))
		case p == nil || p.uid != o.Metadata.UID:
			k.admit(o)
		default:
			if status := k.step(p); status != p.status && k.try("PATCH", path+"/status",
				fmt.Sprintf(`{"metadata": {"uid": %q}, "status": {%s}}`, p.uid, status), new(any)) == nil {
				p.status = status
			}
		}
	}
	return brokers
}

// admit mounts the volumes of a new pod, and starts it if it is a Job's.
func (k *kubelet) admit(o podObject) {
	name := o.Metadata.Name
	host, port, _ := net.SplitHostPort(k.address)
	p := &runningPod{uid: o.Metadata.UID, pod: &pod{t: k.t, secrets: k.secrets, spec: o.Spec,
		dir: filepath.Join(k.dir, name), ports: map[string]string{},
		binary: cmp.Or(k.images[o.Spec.Containers[0].Image], testcluster.Binary(k.t)),
		env:    []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port},
		fields: map[string]string{"metadata.name": name, "spec.nodeName": o.Spec.Node}}}
	if earlier := k.pods[name]; earlier != nil {
		p.ports = earlier.ports
	}
	k.pods[name] = p
	for label, value := range o.Metadata.Labels {
		p.fields["metadata.labels['"+label+"']"] = value
	}
	p.spec.Volumes = nil
	for _, v := range o.Spec.Volumes {
		if v.Name != "data" || v.EmptyDir != nil { // mount would empty a claim
			p.spec.Volumes = append(p.spec.Volumes, v)
		}
		if v.ConfigMap.Name != "" {
			var settings object
			k.do("GET", core+"/configmaps/"+v.ConfigMap.Name, "", &settings)
			p.objects = map[string]object{"ConfigMap": settings}
		}
	}
	p.place(name[:strings.LastIndex(name, "-")])
	p.mount()
	for _, v := range o.Spec.Volumes {
		if v.Projected != nil {
			var request struct{ Status struct{ Token string } }
			k.do("POST", core+"/serviceaccounts/"+o.Spec.Account+"/token", "spec: {}", &request)
			write(k.t, filepath.Join(p.dir, v.Name, "token"), request.Status.Token)
			write(k.t, filepath.Join(p.dir, v.Name, "ca.crt"), read(k.t, k.authority))
		}
	}

	if o.Metadata.Labels["job-name"] != "" {
		p.start()
		p.exited = make(chan error, 1)
		go func() { p.exited <- p.broker.Wait() }()
	}
}

// step starts, stops or probes a pod's container, and returns the fields of its status.
func (k *kubelet) step(p *runningPod) string {
	if p.exited != nil {
		select {
		case err := <-p.exited:
			if p.broker = nil; err != nil {
				return `"phase": "Failed"`
			}
			return `"phase": "Succeeded"`
		default:
			return p.status
		}
	}
	ready := "False"
	switch {
	case k.down[p.fields["metadata.name"]]:
		p.terminate()
	case p.broker == nil:
		k.starts++
		p.start()
	case p.ready() == nil:
		ready = "True"
	}
	return fmt.Sprintf(`"phase": "Running", "conditions": [{"type": "Ready", "status": %q}]`, ready)
}

func (p *runningPod) terminate() {
	switch {
	case p.broker == nil:
	case p.exited == nil:
		p.stop()
	default:
		_ = p.broker.Process.Signal(syscall.SIGTERM) // it may have ended
		if err := <-p.exited; err != nil {
			p.t.Logf("the broker has ended with %v", err)
		}
		p.broker = nil
	}
}
