//go:build real

package e2e

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/expect"
)

// randomKeyRow returns a record with random values of each type of key, and a condition for each that only this row meets. intType is the
// type of the column i32.
func randomKeyRow(n int, intType string) (_ *kgo.Record, conditions []string) {
	const decimal = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"0","connect.decimal.precision":`
	hash := sha256.Sum256(fmt.Append(nil, n))
	long, encode := int64(binary.BigEndian.Uint64(hash[:])), base64.StdEncoding.EncodeToString

	value := fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[{"field":"n","type":"int64"},{"field":"txt","type":"string"},`+
		`{"field":"bin","type":"bytes"},{"field":"i64","type":"int64"},{"field":"i32","type":%q},{"field":"d18",`+decimal+`"18"}},`+
		`{"field":"d20",`+decimal+`"20"}}]},"payload":{"n":%d,"txt":"é%x","bin":%q,"i64":%d,"i32":%d,"d18":%q,"d20":%q}}`,
		intType, n, hash, encode(hash[:]), long, long>>32, encode(hash[:4]), encode(hash[:8]))
	return &kgo.Record{Topic: "lookups", Value: value}, []string{
		fmt.Sprintf("txt = 'é%x'", hash), fmt.Sprintf("bin = X'%x'", hash), fmt.Sprint("i64 = ", long), fmt.Sprint("i32 = ", long>>32),
		fmt.Sprintf("d18 = DECIMAL '%d'", long>>32), fmt.Sprintf("d20 = DECIMAL '%d'", long),
	}
}

// testRandomKeys looks up keys of each type in a file with Bloom filters, also after an integer has become a long without a rewrite.
func (s *trinoStack) testRandomKeys(t *testing.T) {
	s.topic("lookups", 1)
	sent := 0
	for _, intType := range []string{"int32", "int64"} {
		var records []*kgo.Record
		for range 3000 {
			record, _ := randomKeyRow(sent, intType)
			records = append(records, record)
			sent++
		}
		expect.NoError(t, s.client.ProduceSync(t.Context(), records...).FirstErr())

		s.n.put(t, "lookups", map[string]string{
			"connector.class":      "LakehouseSink",
			"topics":               "lookups",
			"silver.keys":          "txt,bin,i64,i32,d18,d20",
			"silver.compatibility": "full",
			"catalog.url":          "iceberg+" + s.rest,
			"catalog.interval":     "1s",
		})

		sqlType := map[string]string{"int32": "integer", "int64": "bigint"}[intType]
		s.trino.Want(t, "SELECT count(*), max(typeof(i32)) FROM lake.silver.lookups", fmt.Sprintf("[[%d,%q]]", sent, sqlType))

		for _, n := range []int{1500, 2999} {
			_, conditions := randomKeyRow(n, intType)
			for _, condition := range conditions {
				found := expect.Must(s.trino.Query("SELECT n FROM lake.silver.lookups WHERE " + condition))
				expect.Equal(t, found, fmt.Sprintf("[[%d]]", n), intType, condition)
			}
		}
	}
}
