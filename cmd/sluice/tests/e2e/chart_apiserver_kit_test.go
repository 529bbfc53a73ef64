package e2e

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/testkit"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// controlPlane is a real Kubernetes API server with etcd and the controllers. It has no kubelet.
type controlPlane struct {
	url    string
	client *http.Client
	env    []string // for helm and kubectl
	// The directories of the present chart and of that of release 0.5.
	chart, releasedChart string
	helm3, helm4         string
}

func startControlPlane(t *testing.T) *controlPlane {
	bin := os.Getenv("SLUICE_KUBERNETES")
	if bin == "" {
		t.Skip("SLUICE_KUBERNETES does not name the programs of Kubernetes; .ci/deploy runs this test")
	}

	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	ca, cert, key := proc.NewAuthority(t, "kubernetes").Issue(t, "apiserver", nil)
	authority, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}

	token := rand.Text()
	port := strconv.Itoa(ports.Free(t))
	c := &controlPlane{url: "https://127.0.0.1:" + port, client: tokenClient(string(authority), token)}
	c.client.Timeout = time.Minute
	c.helm3 = helmBinary(t)
	c.helm4 = os.Getenv("SLUICE_HELM4")
	c.chart = filepath.Join(proc.Root(t), "deploy/helm/sluice")
	c.releasedChart = releasedChart(t)
	kubeconfig := write("kubeconfig", fmt.Sprintf(`
clusters: [{ name: test, cluster: { server: %q, certificate-authority: %q } }]
users: [{ name: test, user: { token: %q } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]
current-context: test`, c.url, ca, token))
	c.env = []string{"KUBECONFIG=" + kubeconfig, "HOME=" + dir, "PATH=" + bin + ":" + os.Getenv("PATH")}

	etcd := "http://" + ports.Address(t)
	proc.Start(t, "etcd", nil, filepath.Join(bin, "etcd"), "--data-dir", filepath.Join(dir, "etcd"), "--unsafe-no-fsync",
		"--listen-client-urls", etcd, "--advertise-client-urls", etcd, "--listen-peer-urls", "http://"+ports.Address(t)).Quiet()
	accountKey := write("accounts.key", signingKey(t))
	server := proc.Start(t, "kube-apiserver", nil, filepath.Join(bin, "kube-apiserver"), "--etcd-servers", etcd,
		"--bind-address", "127.0.0.1", "--advertise-address", "127.0.0.1", "--secure-port", port, "--endpoint-reconciler-type", "none",
		"--tls-cert-file", cert, "--tls-private-key-file", key, "--token-auth-file", write("tokens", token+",admin,1,system:masters"),
		"--service-account-key-file", accountKey, "--service-account-signing-key-file", accountKey, "--service-account-issuer", c.url,
		"--service-cluster-ip-range", "10.0.0.0/24")

	server.Quiet()
	proc.Eventually(t, 2*time.Minute, "the API server is ready", func() (bool, string) {
		status, _ := c.request(t, "GET", "/readyz", "")
		return status == http.StatusOK, server.Output()
	})
	proc.Start(t, "kube-controller-manager", nil, filepath.Join(bin, "kube-controller-manager"), "--kubeconfig", kubeconfig,
		"--secure-port", "0", "--leader-elect=false", "--kube-api-qps", "200", "--horizontal-pod-autoscaler-sync-period", "1s",
		"--controllers", "statefulset,serviceaccount,garbagecollector,horizontalpodautoscaling").Quiet()
	return c
}

// signingKey returns a key for the tokens of service accounts, in PEM.
func signingKey(t *testing.T) string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}))
}

func releasedChart(t *testing.T) string {
	dir := t.TempDir()
	archive := filepath.Join(dir, "chart.tar.gz")
	git := exec.Command("git", "archive", "--output", archive, fifthRelease, "deploy/helm/sluice")
	git.Dir = proc.Root(t)
	if out, err := git.CombinedOutput(); err != nil {
		t.Fatalf("this test needs commit %s; in a shallow clone, run git fetch --unshallow: %v\n%s", fifthRelease, err, out)
	}
	testkit.Unpack(t, archive, filepath.Join(dir, "src"))
	return filepath.Join(dir, "src/deploy/helm/sluice")
}

// request returns the status and the object of the answer. The status is 0 if there is no answer.
func (c *controlPlane) request(t *testing.T, method, path, body string) (int, manifest) {
	req, err := http.NewRequestWithContext(t.Context(), method, c.url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}

	resp, err := c.client.Do(req)
	if err != nil {
		return 0, manifest{err.Error()}
	}
	defer resp.Body.Close()

	var m manifest
	_ = json.NewDecoder(resp.Body).Decode(&m.value) // /readyz answers with text
	return resp.StatusCode, m
}

// release is the Helm release "sluice" in a namespace of its own, which enforces the Pod Security Standard "restricted".
type release struct {
	*controlPlane
	t         *testing.T
	namespace string
	helm      string
	name      string // of the StatefulSet
}

func (c *controlPlane) newRelease(t *testing.T, helm string) *release {
	r := &release{controlPlane: c, t: t, namespace: strings.ToLower(rand.Text()), helm: helm, name: "sluice"}
	r.must("POST", "/api/v1/namespaces", `{"metadata": {"name": "`+r.namespace+`",
		"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`)
	return r
}

func (r *release) must(method, path, body string) manifest {
	r.t.Helper()
	status, m := r.request(r.t, method, path, body)
	if status/100 != 2 {
		r.t.Fatalf("%s %s: %d %s", method, path, status, m)
	}
	return m
}

// path returns the address of a resource of the core group, such as pods/sluice-0.
func (r *release) path(resource string) string {
	return "/api/v1/namespaces/" + r.namespace + "/" + resource
}

func (r *release) get(resource string) manifest {
	r.t.Helper()
	return r.must("GET", r.path(resource), "")
}

func (r *release) statefulSet() manifest {
	r.t.Helper()
	return r.must("GET", "/apis/apps/v1/namespaces/"+r.namespace+"/statefulsets/"+r.name, "")
}

// try runs a command line of the shell in the release's namespace.
func (r *release) try(line string) (string, error) {
	const functions = `helm() { "$HELM" -n "$NAMESPACE" "$@"; }; kubectl() { command kubectl -n "$NAMESPACE" "$@"; }; `
	cmd := exec.CommandContext(r.t.Context(), "bash", "-ec", functions+line)
	cmd.Env = append([]string{"HELM=" + r.helm, "NAMESPACE=" + r.namespace, "CHART=" + r.chart, "RELEASED=" + r.releasedChart}, r.env...)
	out, err := cmd.CombinedOutput()
	return string(bytes.TrimSpace(out)), err
}

func (r *release) run(line string) string {
	r.t.Helper()
	out, err := r.try(line)
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return out
}

// refuses runs a command that must fail with a text, and returns its output.
func (r *release) refuses(line, want string) string {
	r.t.Helper()
	out, err := r.try(line)
	if err == nil || !strings.Contains(out, want) {
		r.t.Fatalf("%s does not fail with %q: %v\n%s", line, want, err, out)
	}
	return out
}

// settingsOf returns the settings that the container of a pod would have if it started now.
func (r *release) settingsOf(pod manifest) (*settings.Settings, error) {
	configMap := func(name string) map[string]any { return r.get("configmaps/" + name).at("data").fields() }
	container := pod.at("spec.containers").items()[0]
	var environ, references []string
	for _, v := range container.at("env").items() {
		value := v.at("value").value
		if ref := v.at("valueFrom.configMapKeyRef"); ref.value != nil {
			value = configMap(ref.at("name").String())[ref.at("key").String()]
			if value == nil && ref.at("optional").value != true {
				return nil, fmt.Errorf("the ConfigMap has no key %s", ref.at("key"))
			}
		}

		if ref := v.at("valueFrom.secretKeyRef"); ref.value != nil {
			value = r.secret(ref.at("name").String(), ref.at("key").String())
		}
		if v.at("valueFrom.fieldRef.fieldPath").value == "metadata.name" {
			value = pod.at("metadata.name").value
		}

		if text, _ := value.(string); text != "" {
			text = strings.NewReplacer(references...).Replace(text)
			environ = append(environ, v.at("name").String()+"="+text)
			references = append(references, "$("+v.at("name").String()+")", text)
		}
	}

	directory, name := filepath.Split(strings.NewReplacer(references...).Replace(container.at("args").items()[2].String()))
	mount := container.at("volumeMounts").find("mountPath", filepath.Clean(directory))
	volume := pod.at("spec.volumes").find("name", mount.at("name").String())
	text, ok := volumeFiles(volume, pod, configMap)[name].(string)
	if !ok {
		return nil, fmt.Errorf("there is no file %s%s", directory, name)
	}

	file := filepath.Join(r.t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return nil, err
	}
	return settings.Load(settings.Sources{File: file, Environ: environ})
}

// secret returns the value of a key, or "" if there is none.
func (r *release) secret(name, key string) string {
	r.t.Helper()
	value, err := base64.StdEncoding.DecodeString(r.get("secrets/" + name).at("data").at(key).String())
	if err != nil {
		r.t.Fatal(err)
	}
	return string(value)
}

// startContainers does the part of the kubelets, and returns the pods. A container runs if its settings are valid, and its pod is ready if
// a majority runs.
func (r *release) startContainers() []manifest {
	pods := r.get("pods").at("items").items()
	running := slices.DeleteFunc(slices.Clone(pods), func(pod manifest) bool {
		if pod.at("status.phase").value == "Running" {
			return false
		}
		_, err := r.settingsOf(pod)
		return err != nil
	})

	ready := "False"
	if 2*len(running) > len(pods) {
		ready = "True"
	}

	for _, pod := range running {
		if pod.at("status.conditions").find("type", "Ready").at("status").value == ready {
			continue
		}
		// The request fails if the controller has replaced the pod in the meantime, and the next call sees the new one.
		r.request(r.t, "PATCH", r.path("pods/"+pod.at("metadata.name").String()+"/status"), fmt.Sprintf(
			`{"metadata": {"uid": %q}, "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": %q}]}}`,
			pod.at("metadata.uid"), ready))
	}

	return pods
}

// await waits until the StatefulSet has so many pods, of which so many are ready and so many have its newest template.
func (r *release) await(total, ready, updated int) {
	r.t.Helper()
	want := fmt.Sprint(total, ready, updated)
	proc.Eventually(r.t, time.Minute, "the numbers of all, ready and updated pods are "+want, func() (bool, string) {
		pods := r.startContainers()
		set := r.statefulSet()
		count := func(field string) int {
			n, _ := set.at("status." + field).value.(float64)
			return int(n)
		}
		got := fmt.Sprint(count("replicas"), count("readyReplicas"), count("updatedReplicas"))
		observed := set.at("status.observedGeneration").value == set.at("metadata.generation").value
		return observed && len(pods) == total && got == want, got
	})
}

// rolledOut waits until the StatefulSet has so many pods, all of them ready and up to date.
func (r *release) rolledOut(pods int) {
	r.t.Helper()
	r.await(pods, pods, pods)
}

// podIDs returns a text that changes when a pod is replaced.
func (r *release) podIDs() string {
	var ids []string
	for _, pod := range r.get("pods").at("items").items() {
		ids = append(ids, pod.at("metadata.uid").String())
	}
	return strings.Join(ids, " ")
}

// find returns the item of a list in which a field has a value.
func (m manifest) find(field, value string) manifest {
	for _, item := range m.items() {
		if item.at(field).value == value {
			return item
		}
	}
	return manifest{}
}
