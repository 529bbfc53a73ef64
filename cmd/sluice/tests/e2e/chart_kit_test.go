package e2e

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// manifest is a Kubernetes object, or a part of one.
type manifest struct{ value any }

// at returns the field at a dotted path. Its value is nil if there is none.
func (m manifest) at(path string) manifest {
	for name := range strings.SplitSeq(path, ".") {
		m = manifest{m.fields()[name]}
	}
	return m
}

func (m manifest) fields() map[string]any {
	fields, _ := m.value.(map[string]any)
	return fields
}

func (m manifest) items() []manifest {
	list, _ := m.value.([]any)
	var out []manifest
	for _, item := range list {
		out = append(out, manifest{item})
	}
	return out
}

func (m manifest) String() string {
	if m.value == nil {
		return ""
	}
	return fmt.Sprint(m.value)
}

func helmBinary(t *testing.T) string {
	t.Helper()
	helm := os.Getenv("SLUICE_HELM")
	if helm == "" {
		t.Skip("SLUICE_HELM does not name helm; .ci/deploy runs this test")
	}
	return helm
}

// helmTemplate renders the release "sluice" from a file of values and arguments of --set.
func helmTemplate(t *testing.T, values string, sets ...string) *exec.Cmd {
	cmd := exec.Command(helmBinary(t), "template", "sluice", filepath.Join(proc.Root(t), "deploy/helm/sluice"), "--namespace", "lake",
		"--values", "-", "--set", strings.Join(sets, ","))
	cmd.Stdin = strings.NewReader(values)
	return cmd
}

// renderChart returns the objects of the release by KIND/NAME.
func renderChart(t *testing.T, values string, sets ...string) map[string]manifest {
	t.Helper()
	var stderr bytes.Buffer
	cmd := helmTemplate(t, values, sets...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("helm template: %v\n%s", err, &stderr)
	}

	objects := map[string]manifest{}
	for decoder := yaml.NewDecoder(bytes.NewReader(out)); ; {
		var m manifest
		if err := decoder.Decode(&m.value); errors.Is(err, io.EOF) {
			return objects
		} else if err != nil {
			t.Fatal(err)
		}
		objects[fmt.Sprintf("%s/%s", m.at("kind"), m.at("metadata.name"))] = m
	}
}

// kubelet runs the pods of a release as processes. It translates paths and addresses, and takes all else from the rendered objects.
type kubelet struct {
	t       *testing.T
	values  string
	objects map[string]manifest
	secrets map[string]map[string]any // the keys of each secret
	claims  string                    // a directory with one subdirectory for each PersistentVolumeClaim
	pods    []*pod
	client  *http.Client
}

// pod is a node of the StatefulSet. The field rest of its node is a proxy that adds TLS and the token, for the helpers of other tests.
type pod struct {
	*node
	restAddress, peerAddress string
	labels                   map[string]string
	container                manifest // as it was when the pod started
	updateVolumes            func()   // shows the present ConfigMaps in its volumes
}

func newKubelet(t *testing.T, nodes []*node, values string) *kubelet {
	k := &kubelet{t: t, values: values, claims: t.TempDir(), secrets: map[string]map[string]any{}}
	// Like the probes of Kubernetes, the client does not verify certificates.
	k.client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	for i, n := range nodes {
		n.id = fmt.Sprintf("sluice-%d", i)
		p := &pod{node: n, restAddress: ports.Address(t), peerAddress: ports.Address(t)}
		p.labels = map[string]string{"topology.kubernetes.io/zone": fmt.Sprintf("zone-%d", i%3)}
		proxy := httptest.NewServer(&httputil.ReverseProxy{
			Transport: k.client.Transport,
			Rewrite: func(r *httputil.ProxyRequest) {
				r.SetURL(&url.URL{Scheme: p.scheme("readinessProbe"), Host: p.restAddress})
				r.Out.SetBasicAuth("admin", k.token()) // as a browser does
			},
		})

		t.Cleanup(proxy.Close)
		n.rest = proxy.URL
		k.pods = append(k.pods, p)
	}

	return k
}

func (k *kubelet) token() string { return fmt.Sprint(k.secrets["sluice-access"]["token"]) }

func (p *pod) scheme(probe string) string {
	return strings.ToLower(p.container.at(probe + ".httpGet.scheme").String())
}

// upgrade renders the chart, and starts or stops pods in parallel until the StatefulSet has its replicas.
func (k *kubelet) upgrade(sets ...string) {
	k.t.Helper()
	k.objects = renderChart(k.t, k.values, sets...)
	if k.secrets["sluice-access"] == nil { // in a real upgrade, the chart looks up the existing secret
		k.secrets["sluice-access"] = k.objects["Secret/sluice-access"].at("stringData").fields()
	}

	for _, p := range k.pods {
		if p.running() {
			p.updateVolumes()
		}
	}

	replicas, ok := k.objects["StatefulSet/sluice"].at("spec.replicas").value.(int)
	if !ok {
		replicas = k.objects["HorizontalPodAutoscaler/sluice"].at("spec.minReplicas").value.(int)
	}
	k.scale(replicas)
}

// scale changes the number of pods without rendering anything, as an autoscaler does.
func (k *kubelet) scale(replicas int) {
	k.t.Helper()
	stopped := make(chan error)
	for _, p := range k.pods[replicas:] {
		go func() { stopped <- k.stop(p) }()
	}

	for range k.pods[replicas:] {
		if err := <-stopped; err != nil && replicas > 0 { // the last pods have nobody to hand their tasks to
			k.t.Error(err)
		}
	}

	k.start(k.pods[:replicas]...)
}

// start starts those of the pods that do not run, and waits for the probes of all.
func (k *kubelet) start(pods ...*pod) {
	k.t.Helper()
	for _, p := range pods {
		if !p.running() {
			k.launch(p, k.objects["StatefulSet/sluice"])
		}
	}

	for _, p := range pods {
		k.probe(p, "livenessProbe")
		k.probe(p, "readinessProbe")
	}
}

func (k *kubelet) probe(p *pod, probe string) {
	k.t.Helper()
	proc.Eventually(k.t, 2*time.Minute, p.id+" passes its "+probe, func() (bool, string) {
		if !p.running() {
			k.t.Fatalf("%s has exited", p.id)
		}
		resp, err := k.client.Get(fmt.Sprintf("%s://%s%s", p.scheme(probe), p.restAddress, p.container.at(probe+".httpGet.path")))
		if err != nil {
			return false, err.Error()
		}
		defer resp.Body.Close()

		body, _ := io.ReadAll(resp.Body)
		return resp.StatusCode == http.StatusOK, string(body)
	})
}

// stop runs the preStop hook of a pod and then sends SIGTERM.
func (k *kubelet) stop(p *pod) error {
	if !p.running() {
		return nil
	}
	hook := exec.Command(proc.Sluice(k.t))
	hook.Env = p.env

	for _, arg := range p.container.at("lifecycle.preStop.exec.command").items()[1:] {
		hook.Args = append(hook.Args, arg.String())
	}
	out, err := hook.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("preStop of %s: %w: %s", p.id, err, out)
	}
	return errors.Join(err, p.Stop(time.Minute))
}

// runJob runs a job in the place of a pod, and returns its output.
func (k *kubelet) runJob(name string, p *pod) string {
	k.t.Helper()
	k.launch(p, k.objects["Job/"+name])
	proc.Eventually(k.t, time.Minute, "the job ends", func() (bool, string) { return !p.running(), p.Output() })
	if p.ExitCode() != 0 {
		k.t.Fatalf("job %s: %s", name, p.Output())
	}
	return p.Output()
}

// launch starts the container in the template of a StatefulSet or a Job.
func (k *kubelet) launch(p *pod, owner manifest) {
	k.t.Helper()
	spec := owner.at("spec.template.spec")
	p.container = spec.at("containers").items()[0]
	root := k.t.TempDir()
	pairs := []string{"/etc/", root + "/etc/", "/var/lib/sluice", root + "/var/lib/sluice", "localhost:8083", p.restAddress}
	for _, other := range k.pods {
		host := other.id + ".sluice-peers.lake.svc"
		pairs = append(pairs, host+":8083", other.restAddress, host+":8093", other.peerAddress)
	}
	local := strings.NewReplacer(pairs...)

	volumes := map[string]string{}
	for _, claim := range owner.at("spec.volumeClaimTemplates").items() {
		name := claim.at("metadata.name").String()
		volumes[name] = filepath.Join(k.claims, name+"-"+p.id)
		k.check(os.MkdirAll(volumes[name], 0o700))
	}

	for _, v := range spec.at("volumes").items() {
		volumes[v.at("name").String()] = k.volume(v, owner.at("spec.template"), local)
	}
	mount := func(m manifest, dir string) {
		path := root + m.at("mountPath").String()
		k.check(os.MkdirAll(filepath.Dir(path), 0o700))
		k.check(os.Symlink(dir, path+".new"))
		k.check(os.Rename(path+".new", path))
	}

	for _, m := range p.container.at("volumeMounts").items() {
		mount(m, volumes[m.at("name").String()])
	}

	p.updateVolumes = func() {
		for _, m := range p.container.at("volumeMounts").items() {
			v := spec.at("volumes").find("name", m.at("name").String())
			if v.at("configMap").value != nil && m.at("subPath").value == nil {
				mount(m, k.volume(v, owner.at("spec.template"), local))
			}
		}
	}

	// These replace defaults, since the pods share one network.
	p.env = []string{"SLUICE_REST_LISTEN=" + p.restAddress, "SLUICE_PEER_LISTEN=" + p.peerAddress, "SLUICE_URL=http://" + p.restAddress}
	var references []string
	for _, variable := range p.container.at("env").items() {
		name := variable.at("name").String()
		value := strings.NewReplacer(references...).Replace(k.variable(p, variable))
		references = append(references, "$("+name+")", value)
		p.env = append(p.env, name+"="+local.Replace(value))
	}

	p.args = nil
	for _, arg := range p.container.at("args").items() {
		p.args = append(p.args, local.Replace(strings.NewReplacer(references...).Replace(arg.String())))
	}
	p.start(k.t)
}

// volume returns a directory with the content of a volume.
func (k *kubelet) volume(v, template manifest, local *strings.Replacer) string {
	if claim := v.at("persistentVolumeClaim.claimName").String(); claim != "" {
		return filepath.Join(k.claims, claim)
	}
	dir := k.t.TempDir()
	for name, text := range volumeFiles(v, template, k.configMap) {
		k.check(os.WriteFile(filepath.Join(dir, name), []byte(local.Replace(text.(string))), 0o600))
	}

	for name, text := range k.secrets[v.at("secret.secretName").String()] {
		k.check(os.WriteFile(filepath.Join(dir, name), []byte(text.(string)), 0o600))
	}
	return dir
}

func (k *kubelet) configMap(name string) map[string]any {
	return k.objects["ConfigMap/"+name].at("data").fields()
}

// volumeFiles returns the files of a volume that shows a ConfigMap, or annotations of the pod.
func volumeFiles(v, pod manifest, configMap func(name string) map[string]any) map[string]any {
	if name := v.at("configMap.name").String(); name != "" {
		return configMap(name)
	}
	files := map[string]any{}
	for _, item := range v.at("downwardAPI.items").items() {
		annotation := strings.TrimPrefix(item.at("fieldRef.fieldPath").String(), "metadata.annotations")
		files[item.at("path").String()] = pod.at("metadata.annotations").fields()[strings.Trim(annotation, "[']")]
	}
	return files
}

func (k *kubelet) variable(p *pod, v manifest) string {
	field := v.at("valueFrom.fieldRef.fieldPath").String()
	if field == "metadata.name" {
		return p.id
	}
	if label, ok := strings.CutPrefix(field, "metadata.labels["); ok {
		return p.labels[strings.Trim(label, "']")]
	}

	value := v.at("value").value
	secret := v.at("valueFrom.secretKeyRef")
	if secret.value != nil {
		value = k.secrets[secret.at("name").String()][secret.at("key").String()]
	}
	if ref := v.at("valueFrom.configMapKeyRef"); ref.value != nil {
		value = k.configMap(ref.at("name").String())[ref.at("key").String()]
	}

	text, ok := value.(string)
	if !ok && secret.at("optional").value != true {
		k.t.Fatalf("the variable %s has no string as its value", v)
	}
	return text
}

// addTLSSecret adds a secret as cert-manager writes it.
func (k *kubelet) addTLSSecret(name, ca, cert, key string) {
	k.secrets[name] = map[string]any{}
	for item, path := range map[string]string{"ca.crt": ca, "tls.crt": cert, "tls.key": key} {
		content, err := os.ReadFile(path)
		k.check(err)
		k.secrets[name][item] = string(content)
	}
}

func (k *kubelet) check(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}
