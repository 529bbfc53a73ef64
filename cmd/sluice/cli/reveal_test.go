package cli

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	unmaskedShop = " topics=shop.a cdc.format=debezium-flat commit.interval.ms=50 silver.columns.mask.salt=secret"
	maskedShop   = unmaskedShop + " silver.columns.mask=mail"
	removesMask  = "would reveal hidden data: .*connector \\w+ removes mail from silver.columns.mask"
)

func TestARevealingChangeNeedsAConfirmation(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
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
	o.run(1, "connector apply --dry-run -f "+file, removesMask, "--reveal")
	o.run(0, "connector apply --dry-run --reveal -f "+file, "shop would be changed")
	o.run(1, "connector put shop --patch silver.columns.mask=mail,email", "lists email in silver.columns.mask.*the closest is mail")
	o.run(0, "connector put shop --reveal --patch silver.columns.mask=mail,name")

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
	o, br := newOperator(t)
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

func TestOnlyAPersonIsAskedIfTheNodeRequiresNoConfirmation(t *testing.T) {
	t.Parallel()
	o, _ := newOperator(t, "connectors.reveal.confirm", "false")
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

func TestTheCommandOfARefusalLetsAConnectClientPass(t *testing.T) {
	t.Parallel()
	o, _ := newOperator(t)
	client := &restClient{base: o.url, http: http.DefaultClient}

	const salt, own = "silver.columns.mask.salt", "topic.override.a.silver.columns.mask"
	for _, config := range []map[string]string{
		{"silver.columns.mask": "mail", own: "name", salt: "first-secret"},
		{"silver.columns.mask": "mail", own: "", salt: "second-secret"},
		{"silver.filter": "after.plan != 'a b'"},
	} {
		config["connector.class"] = "LakehouseSink"
		config["topics"] = "a"
		status, err := client.do(t.Context(), "PUT", connectorPath("shop", "/config"), config, nil)
		if status != http.StatusPreconditionRequired || strings.Contains(err.Error(), "-secret") {
			t.Fatalf("%v: %d %v", config, status, err)
		}

		_, line, _ := strings.Cut(err.Error(), "\nsluice ")
		shell := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\n' `+line)
		shell.Env = []string{"SILVER_COLUMNS_MASK_SALT=" + config[salt]}
		words := strings.Split(strings.TrimSuffix(string(expect.Must(shell.Output())), "\n"), "\n")

		var output strings.Builder
		expect.Equal(t, Main(Streams{In: strings.NewReader(""), Out: &output, Err: &output}, o.env, words, ""), 0, line, &output)
		expect.Must(client.do(t.Context(), "PUT", connectorPath("shop", "/config"), config, nil))
	}
}

func TestARestoreThatRemovesAMaskNeedsAConfirmation(t *testing.T) {
	t.Parallel()
	o, _ := newOperator(t)
	file := filepath.Join(o.dir, "snapshot")
	o.run(0, "connector create shop"+unmaskedShop)
	o.run(0, "cluster snapshot "+file)
	o.run(0, "connector put shop"+maskedShop)

	o.run(1, "cluster restore "+file, removesMask, "--reveal")
	o.run(0, "connector get shop", "mask.*mail")
	o.run(0, "cluster restore --reveal "+file)
	o.run(0, "connector get shop", "!mail")

	o.run(0, "connector put shop"+maskedShop)
	o.run(0, "connector delete shop")
	o.run(0, "cluster restore "+file) // The cluster is empty.
}

func TestATopicThatReturnsWithoutItsMaskNeedsAConfirmation(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("shop.a", 1)
	br.Put(broker.Rec("shop.a", 0, `{"id":1}`, `{"id":1,"mail":"ann@example.org"}`))
	o.run(0, "connector create shop"+maskedShop)
	(&shop{operator: o}).awaitRows("silver/shop.a", 1)

	o.run(0, "connector put shop --reveal --patch topics=other silver.columns.mask=")
	o.run(1, "connector put shop --patch topics=shop.a", "would reveal hidden data: .*the stored rows hide mail in silver/shop.a")
	o.run(0, "connector put shop"+maskedShop)
}

func TestARestoreThatContinuesATableWithoutItsMaskNeedsAConfirmation(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	file := filepath.Join(o.dir, "snapshot")
	o.run(0, "connector create shop"+unmaskedShop)
	o.run(0, "cluster snapshot "+file)
	o.run(0, "connector put shop"+maskedShop)

	br.Topic("shop.a", 1)
	br.Put(broker.Rec("shop.a", 0, `{"id":1}`, `{"id":1,"mail":"ann@example.org"}`))
	(&shop{operator: o}).awaitRows("silver/shop.a", 1)

	o.run(0, "connector put shop --reveal --patch topics=other silver.columns.mask=")
	o.run(1, "cluster restore "+file, "would reveal hidden data: .*the stored rows hide mail in silver/shop.a")
	o.run(0, "cluster restore --reveal "+file)
}

func TestAStatusQuotesNoRecordOfASinkThatHides(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("shop.a", 1)
	br.Put(broker.Rec("shop.a", 0, "ann@example.org", `{"id":1,"mail":"ann@example.org"}`))
	o.run(0, "connector create shop"+maskedShop)

	o.until("status", "the key is not JSON")
	o.run(0, "status", "!ann@")
	o.run(0, "connector status shop", "!ann@")
}

func TestNamesThatCannotBeCheckedGetAWarning(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("shop.a", 1)
	o.run(0, "connector create shop"+maskedShop, "!not checked") // The topic is empty.

	br.Close()
	o.run(0, "connector put shop --patch silver.columns.mask=mail,nickname", "not checked: the new names in silver.columns.mask", "is changed")
}

func TestTheTablesOfOtherSinksThatShowAHiddenColumnAreNamed(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("shop.a", 1)
	br.Topic("shop.b", 2)
	br.Put(broker.Rec("shop.a", 0, `{"id":1}`, `{"id":1,"mail":"ann@example.org"}`), broker.Rec("shop.b", 1, `{"id":1}`, `{"id":1,"n":2}`))

	const both = unmaskedShop + " topics=shop.a,shop.b"
	o.run(0, "connector create shop"+both)
	o.run(0, "connector create history"+both+" silver.scd.type=2 bronze.path=raw/${topic} silver.path=history/${topic}")
	for _, table := range []string{"silver/shop.a", "history/shop.a", "history/shop.b"} {
		(&shop{operator: o}).awaitRows(table, 1)
	}

	o.run(0, "connector put shop --patch silver.columns.mask=mail", "history/shop.a shows mail", "!history/shop.b")
	o.run(0, "connector columns shop", "mail +stored +masked, but shown in history/shop.a ", "!history/shop.b")
	o.run(0, "connector put history --patch commit.interval.ms=30", "connector shop reads the same topics, and hides mail,")
	o.run(0, "connector put history --patch silver.columns.exclude=mail", "!shows mail", "!hides mail")
	o.run(0, "connector columns shop", "!shown in")
}
