//go:build e2e

package helm

import (
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

// helm runs a command of Helm on the chart. Later values go before earlier ones. Helm gets no
// configuration, so it knows of no cluster.
func helm(t *testing.T, command string, values ...string) (string, error) {
	t.Helper()
	root := testcluster.Root(t)
	tools, err := exec.Command(filepath.Join(root, "testdata/containers/tools.sh"), "where").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, tools)
	}

	home := t.TempDir()
	args := append(strings.Fields(command), filepath.Join(root, "deploy/helm/varve"), "--namespace", namespace)
	for i, text := range values {
		file := filepath.Join(home, fmt.Sprintf("values-%d.yaml", i))
		write(t, file, text)
		args = append(args, "--values", file)
	}

	cmd := exec.Command(filepath.Join(strings.TrimSpace(string(tools)), "conda/bin/helm"), args...)
	cmd.Env = []string{"HOME=" + home}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

const namespace = "logs"

// render returns the manifests of the release "shop".
func render(t *testing.T, values ...string) string {
	t.Helper()
	text, err := helm(t, "template shop", values...)
	if err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return text
}

// An object has the fields of a manifest that the tests act on, whatever its kind is.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		// Of a Service:
		ClusterIP       string `yaml:"clusterIP"`
		PublishNotReady bool   `yaml:"publishNotReadyAddresses"`

		// Of a StatefulSet:
		ServiceName string `yaml:"serviceName"`
		Replicas    int
		Policy      string `yaml:"podManagementPolicy"`
		Template    struct{ Spec podSpec }

		// Of a PodMonitor:
		Endpoints []struct {
			Port, Path, Scheme string
			BasicAuth          struct{ Username, Password secretKey } `yaml:"basicAuth"`
		} `yaml:"podMetricsEndpoints"`
	}
}

type podSpec struct {
	InitContainers []container `yaml:"initContainers"`
	Containers     []container
	Volumes        []volume
}

type container struct {
	Command, Args []string
	Env           []variable
	Mounts        []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
	Ports []struct {
		Name   string
		Number string `yaml:"containerPort"`
	}
	Liveness  probe `yaml:"livenessProbe"`
	Readiness probe `yaml:"readinessProbe"`
}

type variable struct {
	Name, Value string
	From        struct {
		Field struct {
			Path string `yaml:"fieldPath"`
		} `yaml:"fieldRef"`
		Secret secretKey `yaml:"secretKeyRef"`
	} `yaml:"valueFrom"`
}

type volume struct {
	Name      string
	ConfigMap struct{ Name string } `yaml:"configMap"`
	Secret    struct {
		Name  string `yaml:"secretName"`
		Items []struct{ Key, Path string }
	}
}

type probe struct {
	Get struct{ Path, Port, Scheme string } `yaml:"httpGet"`
}

// A secretKey names one value of a Secret.
type secretKey struct{ Name, Key string }

// objectsOf returns rendered manifests by their kinds.
func objectsOf(t *testing.T, manifests string) map[string]object {
	t.Helper()
	all := map[string]object{}
	decoder := yaml.NewDecoder(strings.NewReader(manifests))
	for {
		var one object
		err := decoder.Decode(&one)
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		all[one.Kind] = one
	}
}
