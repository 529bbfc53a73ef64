package e2e

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
)

// TestChartOnKubernetes does what operators do after the installation, with Helm 4 against a real API server.
func TestChartOnKubernetes(t *testing.T) {
	t.Parallel()
	c := startControlPlane(t)
	for name, test := range map[string]func(*release){
		"scaling by hand":       keepsScale,
		"autoscaler":            keepsAutoscaledPods,
		"rotated secret":        keepsRotatedSecret,
		"mistyped setting":      survivesMistypedSetting,
		"mistyped installation": correctsMistypedInstallation,
		"password in settings":  hidesPassword,
		"larger volumes":        enlargesVolumes,
		"usual values":          acceptsUsualValues,
		"connectors":            mountsConnectors,
		"TLS between nodes":     changesPeerTLS,
		"release 0.5":           upgradesOlderRelease,
		"recovery":              stopsScaledPodsForRecovery,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(c.newRelease(t, c.helm4))
		})
	}

	t.Run("release 0.5 with Helm 3", func(t *testing.T) {
		t.Parallel()
		upgradesOlderRelease(c.newRelease(t, c.helm3))
	})
}

func (r *release) expect(what string, got, want any) {
	r.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func (r *release) expectText(text string, parts ...string) {
	r.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			r.t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

// firstPodSettings returns the settings with which the container of pod 0 would restart, and fails if it would crash.
func (r *release) firstPodSettings() *settings.Settings {
	r.t.Helper()
	s, err := r.settingsOf(r.get("pods/" + r.name + "-0"))
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

const (
	nextSecret   = "the secret that follows the first"
	rotateSecret = `kubectl patch secret sluice-access --patch 'stringData: { cluster-secret: ` + nextSecret + ` }'`
)

func keepsScale(r *release) {
	r.run("helm install sluice $CHART")
	r.run("kubectl scale statefulset sluice --replicas 5")
	r.expectText(r.run("helm upgrade sluice $CHART --set settings.log.level=debug"), "scaled to 5 pods")
	r.rolledOut(5)
	r.expectText(r.run("helm upgrade sluice $CHART --set replicas=2 --force-conflicts"), "Two nodes cannot replace a lost one")
	r.rolledOut(2)
}

func stopsScaledPodsForRecovery(r *release) {
	r.run("helm install sluice $RELEASED; kubectl scale statefulset sluice --replicas 5")
	r.run("helm upgrade sluice $CHART --set 'recovery.step=inspect,recovery.pods={0}' --force-conflicts")
	r.expect("the replicas", r.statefulSet().at("spec.replicas"), 0)
}

func keepsAutoscaledPods(r *release) {
	notes := r.run("helm install sluice $CHART --set autoscaling.enabled=true,autoscaling.minReplicas=2")
	r.expectText(notes, "Two nodes cannot replace a lost one", "autoscaling.minReplicas")
	r.rolledOut(2)
	if notes := r.run("helm upgrade sluice $CHART --set autoscaling.enabled=true"); strings.Contains(notes, "WARNING") {
		r.t.Errorf("three nodes cause a warning: %s", notes)
	}

	r.rolledOut(3)
	pods := r.podIDs()
	r.run("kubectl delete statefulset sluice --cascade=orphan; helm upgrade sluice $CHART --set autoscaling.enabled=true,storage.size=1Ti")
	r.rolledOut(3)
	r.expect("the pods after the StatefulSet was replaced", r.podIDs(), pods)
}

func keepsRotatedSecret(r *release) {
	notes := r.run("helm install sluice $CHART")
	token := r.secret("sluice-access", "token")
	r.expectText(notes, "port-forward service/sluice 8083", "http://localhost:8083", "connectors:")
	for line := range strings.Lines(notes) {
		if strings.Contains(line, "get secret") {
			r.expect("the command in the notes prints", r.run(line), token)
		}
	}

	r.run(rotateSecret)
	r.run("helm upgrade sluice $CHART --set settings.log.level=debug; helm rollback sluice 1")
	r.expect("the secret after a rollback", r.secret("sluice-access", "cluster-secret"), nextSecret)
	r.run("helm uninstall sluice; helm install sluice $CHART")
	r.expect("the secret after another installation", r.secret("sluice-access", "cluster-secret"), nextSecret)
	r.expect("the token", r.secret("sluice-access", "token"), token)
}

func survivesMistypedSetting(r *release) {
	r.run("helm install sluice $CHART")
	r.rolledOut(3)
	r.run("helm upgrade sluice $CHART --set settings.log.levle=debug")
	r.await(3, 2, 1)
	r.firstPodSettings()
	r.must("DELETE", r.path("pods/sluice-0"), "")
	r.await(3, 2, 1)
	r.firstPodSettings()
	r.run("helm rollback sluice")
	r.rolledOut(3)
}

func correctsMistypedInstallation(r *release) {
	r.run("helm install sluice $CHART --set settings.log.levle=debug")
	r.await(3, 0, 3)
	r.run("helm upgrade sluice $CHART --set settings.log.level=debug")
	r.rolledOut(3)
	r.run("helm upgrade sluice $CHART --set settings.log.levle=debug")
	r.await(3, 2, 1)
	r.expect("log.level", r.firstPodSettings().LogLevel, "DEBUG")
}

func hidesPassword(r *release) {
	r.run("helm install sluice $CHART")
	r.rolledOut(3)
	notes := r.run("helm upgrade sluice $CHART --set settings.kafka.sasl.password=hunter2,settings.log.level=debug")
	r.expectText(notes, "envFromSecrets")
	r.rolledOut(3)
	r.expect("a pod shows the password", strings.Contains(r.get("pods").String(), "hunter2"), false)
	r.expect("log.level", r.firstPodSettings().LogLevel, "DEBUG")
}

func enlargesVolumes(r *release) {
	r.must("POST", "/apis/storage.k8s.io/v1/storageclasses",
		`{"metadata": {"name": "growing"}, "provisioner": "example.org/none", "allowVolumeExpansion": true}`)
	r.run("helm install sluice $CHART --set storage.className=growing,storage.size=1.5Gi,replicas=2")
	r.run("kubectl scale statefulset sluice --replicas 3")
	r.rolledOut(3)
	for i := range 3 {
		r.must("PATCH", r.path(fmt.Sprintf("persistentvolumeclaims/data-sluice-%d/status", i)), `{"status": {"phase": "Bound"}}`)
	}

	pods := r.podIDs()
	const upgrade = "helm upgrade sluice $CHART --reuse-values "
	r.run(upgrade) // Kubernetes has rewritten the size to 1536Mi
	r.refuses(upgrade+"--set storage.size=1500M", "cannot shrink")
	_, commands, _ := strings.Cut(r.refuses(upgrade+"--set storage.size=30Gi", "storage.size"), "The pods keep running.")
	r.run(commands)
	r.run(upgrade + "--set storage.size=30Gi")
	r.rolledOut(3)
	r.expect("the pods", r.podIDs(), pods)
	r.run("kubectl scale statefulset sluice --replicas 4")
	r.rolledOut(4)

	for _, claim := range r.get("persistentvolumeclaims").at("items").items() {
		r.expect(claim.at("metadata.name").String(), claim.at("spec.resources.requests.storage"), "30Gi")
	}
}

func acceptsUsualValues(r *release) {
	r.must("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", `{"metadata": {"name": "high"}, "value": 1000}`)
	r.name = "lake"
	notes := r.run(`helm install sluice $CHART -f - <<END
fullnameOverride: lake
podSecurityContext: { runAsUser: null, fsGroup: null }
securityContext: { runAsGroup: 0 }
priorityClassName: high
service: { type: NodePort, annotations: { internal: true } }
ingress:
  enabled: true
  className: nginx
  hosts: [{ host: sluice.example.org }]
  tls: [{ hosts: [sluice.example.org], secretName: tls }]
END`)

	r.expectText(notes, "https://sluice.example.org", "secret lake-access")
	r.rolledOut(3)
	pod := r.get("pods/lake-0")
	r.expect("the pod's context", pod.at("spec.securityContext"), "map[runAsNonRoot:true seccompProfile:map[type:RuntimeDefault]]")
	r.expect("the group", pod.at("spec.containers").items()[0].at("securityContext.runAsGroup"), 0)
	r.expect("the priority", pod.at("spec.priority"), 1000)
	r.expect("the service's type", r.get("services/lake").at("spec.type"), "NodePort")
	r.expect("the service's annotation", r.get("services/lake").at("metadata.annotations.internal"), true)
	ingress := r.must("GET", "/apis/networking.k8s.io/v1/namespaces/"+r.namespace+"/ingresses/lake", "")
	r.expect("the backend", ingress.at("spec.rules").items()[0].at("http.paths").items()[0].at("backend.service.name"), "lake")
	s := r.firstPodSettings()
	r.expect("the first seed", s.ClusterJoin[0], "lake-0.lake-peers."+r.namespace+".svc:8093")
	r.expect("the first pod's address", s.PeerAdvertised, s.ClusterJoin[0])
	r.refuses("helm upgrade sluice $CHART --reset-values", "set fullnameOverride to lake")
}

func mountsConnectors(r *release) {
	files := func() map[string]any { return r.get("configmaps/sluice-connectors").at("data").fields() }
	interval := func() string {
		const file = "from-helm-value-connectors.json"
		documents, err := config.FileDocuments(file, fmt.Sprint(files()[file]))
		if err != nil || len(documents) != 1 || documents[0].Name != "shop" {
			r.t.Fatalf("the file has the connectors %v: %v", documents, err)
		}
		r.expect("topics.regex", documents[0].Config["topics.regex"], `shop\.(a|"b")`)
		return documents[0].Config["commit.interval.ms"]
	}

	const upgrade = `helm upgrade sluice $CHART -f - <<'END'
connectors: [{ name: shop, config: { topics.regex: 'shop\.(a|"b")', commit.interval.ms: %d } }]
END`
	r.run("helm install sluice $CHART")
	r.rolledOut(3)
	pods := r.podIDs()
	r.expect("the number of files without the value", len(files()), 0)
	r.run(fmt.Sprintf(upgrade, 3_600_000))
	r.run(fmt.Sprintf(upgrade, 500))
	r.expect("the changed interval", interval(), 500)
	r.run("helm rollback sluice")
	r.expect("the interval after a rollback", interval(), 3_600_000)
	r.run("helm upgrade sluice $CHART --set-json 'connectors=[]'")
	r.expect("the file of an empty list", files()["from-helm-value-connectors.json"], "[]")
	r.rolledOut(3)
	r.expect("the pods", r.podIDs(), pods)
}

func changesPeerTLS(r *release) {
	r.expectText(r.run("helm install sluice $CHART --set access.enabled=false"), "peerTLS.alsoAccept=plain")
	r.rolledOut(3)

	for _, step := range []struct{ values, want string }{
		{"peerTLS.alsoAccept=plain", "secret, optional"},
		{"peerTLS.alsoAccept=", "secret, required"},
		{"peerTLS.secretName=tls,peerTLS.alsoAccept=secret", "certificate, previous secret, required"},
	} {
		r.run("helm upgrade sluice $CHART --set " + step.values)
		r.rolledOut(3)
		s := r.firstPodSettings()
		secret := r.secret("sluice-access", "cluster-secret")
		names := []string{"certificate", "secret", "previous secret", "optional", "required"}
		var got []string
		for i, set := range []bool{s.PeerTLS.Cert != "", s.ClusterSecret == secret, s.PreviousClusterSecret == secret, s.PeerTLSOptional,
			s.AccessRequired} {
			if set {
				got = append(got, names[i])
			}
		}

		r.expect(step.values, strings.Join(got, ", "), step.want)
	}
}

func upgradesOlderRelease(r *release) {
	r.run("helm install sluice $RELEASED --set storage.size=1024Mi; kubectl scale statefulset sluice --replicas 4")
	r.rolledOut(4)
	access := r.get("secrets/sluice-access").at("data")
	r.run("helm upgrade sluice $CHART --reuse-values --set settings.log.levle=debug")
	r.await(4, 3, 1)
	r.firstPodSettings()
	r.expect("the user", r.get("pods/sluice-3").at("spec.securityContext.runAsUser"), 65532)
	r.run("helm upgrade sluice $CHART --set storage.size=1024Mi")
	r.rolledOut(4)
	r.expect("the secret", r.get("secrets/sluice-access").at("data"), access)

	r.run(rotateSecret)
	r.run("helm upgrade sluice $CHART --reuse-values --set mysql.enabled=true; helm rollback sluice")
	r.expect("the secret after a rollback", r.secret("sluice-access", "cluster-secret"), nextSecret)
	r.rolledOut(4)

	if r.helm == r.helm3 {
		// The first attempt fails, because the secret is not part of the current release.
		r.run("helm rollback sluice 1 || helm rollback sluice 1")
	} else {
		r.run("helm rollback sluice 1 --force-conflicts")
	}
	r.rolledOut(3)
}
