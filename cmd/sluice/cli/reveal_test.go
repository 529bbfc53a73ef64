package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/broker"
)

const (
	unmaskedShop = " topics=shop.a cdc.format=debezium-flat commit.interval.ms=50 silver.columns.mask.salt=secret"
	maskedShop   = unmaskedShop + " silver.columns.mask=mail"
	removesMask  = "would reveal hidden data: connector \\w+ removes mail from silver.columns.mask"
)

func TestANodeCanRequireConfirmationsOfRevealingChanges(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t, "connectors.reveal.confirm", "true")
	br.Topic("shop.a", 1)
	br.Put(broker.Rec("shop.a", 0, `{"id":1}`, `{"id":1,"mail":"ann@example.org"}`))
	o.run(0, "connector create shop"+maskedShop)
	(&shop{operator: o}).awaitRows("silver/shop.a", 1)

	file := filepath.Join(o.dir, "shop.yaml")
	text := "- {name: a, config: {connector.class: LakehouseSink, topics: other}}\n" +
		"- {name: shop, config: {connector.class: LakehouseSink, topics: shop.a, cdc.format: debezium-flat}}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	renamed := o.file("renamed.yaml", "name: shop2\nconfig: {connector.class: LakehouseSink, topics: shop.a, cdc.format: debezium-flat}")
	byPattern := o.file("pattern.yaml",
		"name: shop2\nconfig: {connector.class: LakehouseSink, topics.regex: shop.*, cdc.format: debezium-flat}")

	for _, line := range []string{
		"connector apply --prune -f " + renamed,
		"connector apply --prune -f " + byPattern,
		"connector put shop" + unmaskedShop,
		"connector put shop --patch silver.columns.mask=",
		"connector apply -f " + file,
		"table rebuild silver/shop.a --yes silver.columns.mask=",
	} {
		o.run(1, line, removesMask, "--reveal")
		o.run(0, "connector get shop", "mask.*mail", "!override")
	}

	o.run(1, "connector get a") // The refused files have changed nothing.
	o.run(0, "connector apply --dry-run -f "+file)
	o.run(0, "connector put shop --patch silver.columns.mask=mail,name")

	o.run(0, "connector delete shop")
	o.run(1, "connector create shop"+unmaskedShop, "removes mail, name from")
	o.run(1, "connector create renamed"+unmaskedShop, "removes mail, name from")
	o.run(0, "connector create shop --reveal"+maskedShop)
	o.run(0, "table rebuild silver/shop.a --yes --reveal silver.columns.mask=")
	o.run(0, "connector put shop"+maskedShop, "removed: topic.override.shop.a.silver.columns.mask=")
	o.run(0, "connector apply --reveal -f "+file, "shop changed")
}

func TestACancellationThatIsNotConfirmedLetsTheRebuildGoOn(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t, "connectors.reveal.confirm", "true")
	br.Topic("shop.a", 1)
	br.Put(broker.Rec("shop.a", 0, `{"id":1}`, `{"id":1,"mail":"ann@example.org"}`))
	o.run(0, "connector create shop"+unmaskedShop)
	s := &shop{operator: o}
	s.awaitRows("silver/shop.a", 1)

	s.zeroFirstFile("bronze/shop.a") // This keeps the rebuild from finishing.

	request := apitypes.RebuildRequest{Settings: map[string]string{"silver.columns.mask": "mail"}}
	if _, err := s.request("POST", "/sluice/v1/tables/silver%2Fshop.a/rebuild", request, nil); err != nil {
		t.Fatal(err)
	}
	o.until("connector status shop", "rebuild-running")

	o.run(1, "table rebuild shop.a --cancel --yes", "would reveal hidden data", "--reveal", "!under way any more")
	o.run(0, "connector get shop", "mask.*mail")

	o.run(0, "table rebuild shop.a --cancel --reveal", "is cancelled")
	o.run(0, "connector get shop", "!mail")
}

func TestOnlyAPersonIsAskedAboutARevealingChangeByDefault(t *testing.T) {
	t.Parallel()
	o, _ := newOperator(t)
	o.run(0, "connector create shop"+maskedShop)

	var questions []string
	patch := func(answer bool, key string) error {
		ask := func(question string) bool {
			questions = append(questions, question)
			return answer
		}
		r := &restClient{base: o.url, http: http.DefaultClient, revealing: &revealing{ask: ask}}
		_, err := r.do(t.Context(), "PATCH", connectorPath("shop", "/config"), map[string]*string{key: nil}, nil)
		return err
	}

	if err := patch(false, "commit.interval.ms"); err != nil {
		t.Fatal(err)
	}
	if patch(false, "silver.columns.mask") == nil {
		t.Error("the mask was removed against the answer")
	}
	o.run(0, "connector get shop", "mask.*mail")

	if err := patch(true, "silver.columns.mask"); err != nil {
		t.Fatal(err)
	}
	o.run(0, "connector get shop", "!mail")
	if len(questions) != 2 || !strings.HasSuffix(questions[0], "removes mail from silver.columns.mask.") {
		t.Errorf("the questions are %q", questions)
	}

	o.run(0, "connector put shop"+maskedShop, "!removed:")
	o.run(0, "connector put shop topics=shop.a", "removed: silver.columns.mask=mail\n", "removed: silver.columns.mask.salt=", "!secret")
}
