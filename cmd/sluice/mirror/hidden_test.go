package mirror

import (
	"maps"
	"path/filepath"
	"testing"

	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestARestartKeepsTheColumnsHiddenThatAFixHasAdded(t *testing.T) {
	broker, err := devbroker.Open(devbroker.Options{})
	must(t, err)
	t.Cleanup(broker.Close)
	const key = "topic.override.a.silver.columns.exclude"
	lake, data := t.TempDir(), t.TempDir()
	start := func(data, given, want string) *savingNode {
		t.Helper()
		n := startSavingNode(t, data, lake, broker.Addr())
		o, _ := options(t, data)
		d := declaration{name: "a", config: map[string]string{"name": "a", "connector.class": "LakehouseSink", "topics": "a", key: given}}
		must(t, (&Mirror{Options: o}).apply(t.Context(), n.Node, d, n.saved))
		if got := n.Connectors()[0].Config[key]; got != want {
			t.Fatalf("after a start with %q, the list is %q, want %q", given, got, want)
		}
		return n
	}

	n := start(data, "iban, note", "iban, note")
	n.change("PATCH", "/connectors/a/config", `{"`+key+`": "iban,note,account"}`, "account")
	n.stop()
	start(data, "iban, note", "iban,note,account").stop()
	data = filepath.Join(t.TempDir(), "lost")
	start(data, "iban", "iban,account").stop()
	start(data, "iban,account", "iban,account").stop()
	start(data, "iban", "iban").stop()
}

// Who forgets an argument, as is likely after a restore, must not get readable values.
func TestAStartWithoutTheMasksKeepsThem(t *testing.T) {
	broker, err := devbroker.Open(devbroker.Options{})
	must(t, err)
	t.Cleanup(broker.Close)
	const mask, salt, other = "silver.columns.mask", "silver.columns.mask.salt", "commit.interval.ms"
	t.Setenv("SALT", "the salt of this test")
	lake := t.TempDir()
	start := func(given map[string]string) map[string]string {
		t.Helper()
		data := filepath.Join(t.TempDir(), "restored")
		n := startSavingNode(t, data, lake, broker.Addr())
		defer n.stop()
		o, _ := options(t, data)
		d := declaration{name: "a", config: map[string]string{"name": "a", "connector.class": "LakehouseSink", "topics": "a"}}
		maps.Copy(d.config, given)
		must(t, (&Mirror{Options: o}).apply(t.Context(), n.Node, d, n.saved))
		return n.Connectors()[0].Config
	}

	all := map[string]string{mask: "mail", salt: "${env:SALT}", other: "500"}
	start(all)
	for range 2 {
		if got := start(nil); got[mask] != all[mask] || got[salt] != all[salt] || got[other] != all[other] {
			t.Fatalf("after a start without arguments, the properties are %v", got)
		}
	}

	start(all)
	if got := start(map[string]string{mask: ""}); got[mask] != "" {
		t.Errorf("an empty list has not removed the mask: %v", got)
	}
}

func TestARestartDoesNotPutAColumnBackOnAnIncludeList(t *testing.T) {
	const key = "silver.columns.include"
	o, _ := options(t, t.TempDir())
	was := &mirrorstate.Connector{Hidden: map[string]string{key: "id,a,b"}}
	for given, want := range map[string]string{"id,a,b": "id,a", "id,b,c": "id,c", "b": "id,a"} {
		d := declaration{name: "a", config: map[string]string{key: given}, hidden: map[string]string{key: given}}
		(&Mirror{Options: o}).keepHidden(d, map[string]string{key: "id,a"}, was)
		if d.config[key] != want {
			t.Errorf("after a start with %q, the list is %q, want %q", given, d.config[key], want)
		}
	}
}

func TestARestartKeepsThePatternThatHasReplacedAWiderOne(t *testing.T) {
	const key, given = "column.include.list", "s.a.(id|ssn),s.b.id"
	o, _ := options(t, t.TempDir())
	d := declaration{name: "a", config: map[string]string{key: given}, hidden: map[string]string{key: given}}
	(&Mirror{Options: o}).keepHidden(d, map[string]string{key: "s.a.id,s.b.id"}, &mirrorstate.Connector{Hidden: d.hidden})
	if want := "s.b.id,s.a.id"; d.config[key] != want {
		t.Errorf("the list is %q, want %q", d.config[key], want)
	}
}

func TestWhichPropertiesDecideWhatIsHidden(t *testing.T) {
	t.Parallel()

	for key, want := range map[string]struct{ isList, hides bool }{
		"silver.columns.mask":                     {true, true},
		"topic.override.t.bronze.columns.exclude": {true, true},
		"column.include.list":                     {true, true},
		"transforms.a.fields":                     {false, true},
		"topics.regex":                            {false, true},
		"commit.interval.ms":                      {false, false},
	} {
		props := map[string]string{"name": "shop", key: "a"}
		expect.Equal(t, hiddenLists(props)[key] == "a", want.isList, key)
		expect.Equal(t, hidesOtherValues(map[string]string{key: "b"}, props), want.hides, key)
		expect.Equal(t, hidesOtherValues(props, props), false, key)
	}
}
