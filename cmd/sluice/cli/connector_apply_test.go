package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// kubectlList is a List as kubectl prints it. SPEC stands for further fields of the connector's spec.
const kubectlList = `apiVersion: v1
items:
- apiVersion: kafka.strimzi.io/v1beta2
  kind: KafkaConnector
  metadata:
    name: shop
    resourceVersion: "41"
  spec:
    class: LakehouseSink
    config:
      topics: orders
    SPEC
  status:
    observedGeneration: 1
kind: List
metadata:
  resourceVersion: ""
`

func TestApplyStrimziResources(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("orders", 1)
	apply := func(code int, spec string, want ...string) {
		t.Helper()
		o.run(code, "connector apply -f "+filepath.Dir(o.file("git/shop.yaml", strings.Replace(kubectlList, "SPEC", spec, 1))), want...)
	}

	apply(0, "state: running", "shop created")
	apply(0, "state: running", "1 already up to date")
	o.run(0, "connector apply --dry-run -f "+o.file("paused.yaml", strings.Replace(kubectlList, "SPEC", "state: paused", 1)),
		"would be changed")
	apply(0, "state: paused", "shop changed", "running -> paused")
	o.until("connector status shop", "PAUSED")
	apply(0, "state: paused", "1 already up to date")
	apply(0, "", "1 already up to date") // a file without a state leaves it to the operator
	apply(0, "state: stopped", "paused -> stopped")
	apply(1, "state: sleeping", "spec.state")
	apply(0, "state: running\n    autoRestart: {maxRestarts: 3}", "stopped -> running", `\+ errors.restart.enable=true`, `restart.max=3`)
	o.until("connector status shop", "RUNNING")
	apply(1, "  silver.columns.mask.salt: ${secrets:shop/lake:salt}", `no such provider`, `\$\{directory:PATH:KEY\}`, `literal.providers`)
}

func TestCommandsWithConnectorsDir(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	o, br := newOperator(t, "connectors.dir", dir)
	br.Topic("orders", 1)
	br.Topic("items", 1)
	write := func(text string) {
		if err := os.WriteFile(filepath.Join(dir, "shop.yaml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write("topics: orders\nsilver.columns.exclude: card\n")
	o.until("status", `files +applied, version \w{12}`)
	o.run(0, "connector apply -f "+dir, "1 already up to date")
	o.run(1, "connector apply -f "+o.file("shop.yaml", "topics: items"), "defined by the file shop.yaml")
	o.run(0, "connector apply --prune -f "+o.file("other.yaml", "topics: items"), "other created", "!deleted")

	write("topics: orders\n")
	o.until("status", `files +unconfirmed`)
	text := o.run(1, "status --check", `removes\s+card\s+from\s+silver.columns.exclude`)
	o.run(1, "connector confirm 000000000000", "not waiting")
	o.run(0, "connector confirm "+regexp.MustCompile(`version (\w{12})`).FindStringSubmatch(text)[1], "confirmed")
	o.until("status", `files +applied`)
	o.run(0, "connector get shop", "!card")
}
