//go:build real

package readertest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/parquetpages"
)

// countWrongRows copies the file at path with Hadoop, which adds a checksum file, and prints how many of its rows Spark misreads.
const countWrongRows = `
import hashlib
hadoop, conf = spark._jvm.org.apache.hadoop.fs, spark._jsc.hadoopConfiguration()
local = hadoop.FileSystem.getLocal(conf)
hadoop.FileUtil.copy(local, hadoop.Path(path), local, hadoop.Path(path + ".copy"), False, conf)
rows = spark.read.parquet(path + ".copy").selectExpr("CAST(event_id AS BINARY)", "random").collect()
ids = [b"shop.public.orders-0-%d" % i for i in range(2000)]
print(len({(i, hashlib.sha256(i).digest()) for i in ids} - {(bytes(a), bytes(b)) for a, b in rows}))
`

func checkSparkReadsCopies(t *testing.T, spark *engines.Engine) {
	wrongRows := func(file []byte) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, file, 0o600); err != nil {
			t.Fatal(err)
		}
		lines, err := spark.Ask(engines.Request{Do: "script", SQL: fmt.Sprintf("path = %q%s", path, countWrongRows)})
		if err != nil {
			t.Fatal(err)
		}
		return lines[0]
	}

	files := textFiles(t)
	for codec, file := range files {
		if wrong := wrongRows(file); wrong != "0" {
			t.Errorf("Spark misreads %s rows under %s", wrong, codec)
		}
	}

	old, err := parquetpages.Misread(files["uncompressed"], "event_id")
	if err != nil {
		t.Fatal(err)
	}
	if wrongRows(old) == "0" {
		t.Error("this Spark reads uncompressed DELTA_BYTE_ARRAY correctly, so the test proves nothing")
	}
}
