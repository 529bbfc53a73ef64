package formats

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachWordOfGoldenGateForAnOperation(t *testing.T) {
	t.Parallel()

	const own = "silver.keys=id;format.goldengate.op.insert=new;format.goldengate.op.update=set;format.goldengate.op.delete=del;" +
		"format.goldengate.op.truncate=all"

	for words, want := range map[string]string{
		"I INSERT new":        "c id=1 > id=1",
		"U UPDATE UPSERT set": "u id=1 > id=1",
		"D DELETE del":        "d id=1 < id=1",
		"T TRUNCATE all":      "t none",
	} {
		for word := range strings.FieldsSeq(words) {
			value := `{"table":"A.T","op_type":"` + word + `","op_ts":null,"current_ts":null,"pos":null,"primary_keys":["id"],"tokens":{},` +
				`"before":null,"after":null,"csn":"1","xid":"2","id":1}`
			expect.Equal(t, reported(t, "goldengate", own, event("", value)), want, word)
		}
	}
}

func TestVagueNamesAreMetadataOnlyBesideClearOnes(t *testing.T) {
	t.Parallel()

	for name := range strings.FieldsSeq("version name file pos row snapshot sequence connector ts") {
		row := `{"id":1,"__` + name + `":null`
		expect.Equal(t, reported(t, "auto", "silver.keys=id", event(`{"id":1}`, row+"}")), "u id=1 > id=1 __"+name+"=null")
		expect.Equal(t, reported(t, "auto", "silver.keys=id", event(`{"id":1}`, row+`,"__op":"u"}`)), "u id=1 > id=1", name)
	}
}

func TestTheTimeAndTheTransactionOfAFlattenedRow(t *testing.T) {
	t.Parallel()

	decode := plainDecoder("cdc.format=debezium-flat format.flat.prefix=m_ format.flat.connector=mysql")
	for name, want := range map[string]int64{"ts": 7e6, "ts_ms": 7e6, "ts_us": 7e3, "ts_ns": 7} {
		c := decode("t", `{"id":1}`, `{"id":1,"m_table":"t","m_`+name+`":7,"m_transaction_id":"a","m_transaction_total_order":3,`+
			`"m_transaction_data_collection_order":2}`)[0]
		expect.Equal(t, []any{c.CaptureTsNs, c.Source.Connector}, []any{want, "mysql"}, name)
		expect.Equal(t, c.Tx(), connectors.Tx{ID: "a", Group: "a", TotalOrder: 3, CollectionOrder: 2})
	}
}

func TestOnlyTrueMarksAFlattenedRowAsDeleted(t *testing.T) {
	t.Parallel()

	decode := plainDecoder("cdc.format=debezium-flat")
	for mark, want := range map[string]bool{`true`: true, `"true"`: true, `false`: false, `"false"`: false, `null`: false} {
		expect.Equal(t, decode("t", `{"id":1}`, `{"id":1,"__deleted":`+mark+`}`)[0].Op == connectors.Delete, want, mark)
	}
}
