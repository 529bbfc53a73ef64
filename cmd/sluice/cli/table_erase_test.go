package cli

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
)

func TestErasureKeys(t *testing.T) {
	// columns are those of the table's key, and warning is a part of the expected warnings.
	for _, c := range []struct{ pairs, file, columns, want, warning string }{
		{pairs: "id=7", want: `[{"id":"7"}]`},
		{pairs: "a=1 b= a=2 b=x=y", want: `[{"a":"1","b":""},{"a":"2","b":"x=y"}]`},
		{pairs: "7", want: "column=value"},
		{want: "specify the rows"},
		{file: "\ufeffid\r\n7\r\n\r\n8\r\n", want: `[{"id":"7"},{"id":"8"}]`},
		{file: "a, b\n1,\"x,y\"\n", want: `[{"a":"1","b":"x,y"}]`},
		{file: "a=1,b=2\na=3,b=4", want: `[{"a":"1","b":"2"},{"a":"3","b":"4"}]`},
		{file: "{\"id\": 12345678901234567890}\n{\"id\": \"x\"}\n", want: `[{"id":12345678901234567890},{"id":"x"}]`},
		{file: "id=7\n8\n", want: "key 2 is not column=value"},
		{file: "a,b\n1\n", want: "wrong number of fields"},
		{file: "id\r7\r\r8\r", want: `[{"id":"7"},{"id":"8"}]`},
		{file: "id=7\rid=8\r\n", want: `[{"id":"7"},{"id":"8"}]`},
		{file: "sep=|\ra|b\r1|\"x\ry\"\r", want: `[{"a":"1","b":"x\ry"}]`},
		{file: "7\n", want: "there are no keys"},
		{file: "\ufeffName;ID;\r\nMiller, Ann;7;\r\n;;\r\nBob;8;x\r\n", columns: "id", want: `[{"id":"7"},{"id":"8"}]`, warning: `["Name"]`},
		{file: "Name, first;B;A\nx;2;1,5\n", columns: "a b", want: `[{"a":"1,5","b":"2"}]`, warning: "ignored"},
		{file: "\"x;y\",id\n1,7\n", columns: "id", want: `[{"id":"7"}]`, warning: "x;y"},
		{file: "sep=|\r\na|b\r\n1|2\r\n", want: `[{"a":"1","b":"2"}]`},
		{file: "\xff\xfea\x00\t\x00b\x00\n\x001\x00\t\x00\xe9\x00", want: `[{"a":"1","b":"é"}]`},
		{file: "id\n\xe9\n", want: "save it as UTF-8"},
		{file: "id\na;b\n\"\"\n", want: `[{"id":"a;b"},{"id":""}]`},
		{file: "id=a;b\n", columns: "id", want: `[{"id":"a;b"}]`},
		{file: "ID,id\n1,2\n", columns: "id", want: `[{"id":"2"}]`, warning: `["ID"]`},
		{file: "ID,Id\n1,2\n", columns: "id", want: `must name the column "id" once`},
		{file: "id,id\n1,2\n", columns: "id", want: `must name the column "id" once`},
		{file: "a,c\n1,2\n", columns: "a b", want: "the table's key is (a, b)"},
		{
			file:    "id,note\nx, y\n z,\nw\u00a0,\n",
			columns: "id",
			want:    "[{\"id\":\"x\"},{\"id\":\" z\"},{\"id\":\"w\u00a0\"}]",
			warning: "list): 2, 3",
		},
		{pairs: "id=7 tenant=1", columns: "id", want: `[{"id":"7","tenant":"1"}]`},
	} {
		file := map[bool]string{true: "-"}[c.file != ""]
		var warnings strings.Builder
		reader := keyReader{columns: func() []string { return strings.Fields(c.columns) }, warnings: &warnings}
		keys, err := reader.read(strings.Fields(c.pairs), file, strings.NewReader(c.file))
		if text := warnings.String(); !strings.Contains(text, c.warning) || (c.warning == "" && text != "") {
			t.Errorf("%+v: the warnings are %q", c, text)
		}

		got, _ := json.Marshal(keys)
		if (err == nil && string(got) != c.want) || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
}

func TestEraseCommand(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b")
	s.run(0, "connector create shop topics.regex=shop.* commit.interval.ms=20 topic.override.shop.a.silver.keys=code")
	s.awaitRows("silver/shop.a", 3)
	s.awaitRows("silver/shop.b", 3)
	before, table := s.epochs("shop", 4), s.table("silver/shop.a")
	s.run(2, "table erase "+table+" --key code=c1", "1 key", "Time travel", "Kafka", "--yes")
	s.run(1, "table erase "+table+" --key id=1 --yes", `the key of silver/shop.a is \(code\)`)
	s.run(1, "table erase "+s.table("bronze/shop.a")+" --key id=1 --yes", "specify the silver table")
	s.run(0, "table erase "+table+" --yes --keys "+s.file("keys.csv", "code\nc1\nc3\nc9\n"), "done; 3 keys, 2 records", "NOT FOUND: 1 of 3",
		"list of keys: 3", "2 rows that silver still contained",
		`bronze/shop.a +bronze +2 `, `silver/shop.a +silver +2 `, `Kafka \(shop.a`, "!shop.b", "!c1")
	s.restarted(before, s.epochs("shop", 4), "shop.a")
	s.run(0, "table cat "+table, "m2@", "!m1@", "!m3@")
	s.run(0, "table cat "+s.table("bronze/shop.a"), "erased", "m2@", "!m1@", "!m3@")
	s.run(0, "table verify "+s.table("bronze/shop.a"), `shop.a +0 +3 +3 +0 +every offset once`)
	s.run(0, "table fsck "+table)
	s.run(2, "table why "+table+" --key code=c1", "or it was erased")

	sheet := s.file("sheet.csv", "\ufeffName;CODE\r\nAnn;c1\r\nBob;c2 \r\n")
	for _, name := range []string{table, "silver/shop.a"} {
		s.run(0, "table erase "+name+" --yes --keys "+sheet, `ignored: \["Name"\]`, `spaces around a value.*: 2`, "done; 2 keys, 0 records")
	}

	s.run(0, "table erase "+table+" --key code=c1 --yes", "done; 1 key, 0 records", "!TIME TRAVEL")
	s.run(1, "table erase "+table+" --key code=c22 --yes", "nothing was erased and the history is kept")
	s.run(0, "table erasures", `silver/shop.a .* 3 +done`, `silver/shop.a .* 1 +refused`)

	s.br.Topic("canal", 1)
	s.br.Put(broker.Rec("canal", 0, "", `{"data":[{"id":"1"},{"id":"2"}],"database":"d","table":"t","es":1,"ts":1,"id":1,"isDdl":false,`+
		`"mysqlType":{"id":"int"},"pkNames":["id"],"type":"INSERT"}`))
	s.run(0, "connector create canal topics=canal commit.interval.ms=20 silver.path=silver/canal")
	s.awaitRows("silver/canal", 2)
	s.run(1, "table erase silver/canal --key id=1 --yes", "canal-0-0 also contains changes to other rows")
	s.awaitRows("silver/canal", 2)
}

func TestEraseColumnCommand(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a")
	s.run(0, "connector create shop topics=shop.a commit.interval.ms=20")
	s.awaitRows("silver/shop.a", 3)
	table := s.table("silver/shop.a")
	s.run(0, "connector put shop --patch silver.columns.mask=mail silver.columns.mask.salt=s")
	s.awaitNotice("shop", "sluice table erase silver/shop.a --column mail")
	s.run(2, "table erase "+table+" --column mail", "or its mask, will then be NULL", "Time travel", "--yes")
	s.run(2, "table erase "+table+" --column mail --key id=1 --yes", "without --key")
	s.run(1, "table erase "+table+" --column id --yes", "part of the key")
	s.run(1, "table erase "+table+" --column mial --yes", `Did you mean mail\?`)
	s.run(0, "table erase "+table+" --column mail --yes", "done; column mail, 3 records", `bronze/shop.a +bronze +3 `,
		`silver/shop.a +silver +3 `)
	s.awaitHealthy("shop")
	s.insert("shop.a", 4)
	s.until("table cat "+table, "c4")
	s.run(0, "table cat "+s.table("bronze/shop.a"), "c4", "!@")
	s.run(0, "table rebuild "+table+" --yes", "4 rows")
	s.run(0, "table cat "+table, "c1", "!@", "![0-9a-f]{64}")
	s.run(0, "table fsck "+table)
	s.run(0, "table erasures", "done +mail")
}

func TestEraseWhereCommand(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.br.Topic("clicks", 1)
	for _, user := range []string{"ann", "bob", "ann"} {
		s.br.Put(broker.Rec("clicks", 0, "", `{"user":{"name":"`+user+`"}}`))
	}

	s.run(0, `connector create shop topics=clicks commit.interval.ms=20 cdc.format=generic `+
		`format.generic.mapping={"op":{"default":"insert"},"table":{"const":"clicks"},"after":""}`)
	s.awaitRows("silver/clicks", 3)
	s.run(1, "table erase silver/clicks --key id=1 --yes", "--where COLUMN=VALUE")
	s.run(2, "table erase silver/clicks --where user.name=ann", "1 value of user.name", "--yes", "!ann")
	s.run(2, "table erase silver/clicks --where user.name=ann --where n=1 --yes", "the same column")
	s.run(0, "table erase silver/clicks --where user.name=ann --where user.name=eve --yes", "done; 2 values, 2 records", "list of values: 2",
		`silver/clicks +silver +2 `, "!ann")
	s.run(0, "table cat "+s.table("silver/clicks"), "bob", "!ann")
}

func TestBronzeRetention(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a")
	s.run(3, "connector validate topics=shop.a bronze.retention.ms=0", "at least 1")
	s.run(0, "connector create shop topics=shop.a commit.interval.ms=20 bronze.retention.ms=1")
	s.awaitRows("silver/shop.a", 3)
	s.awaitRows("bronze/shop.a", 0)
	bronze, table := s.table("bronze/shop.a"), s.table("silver/shop.a")
	s.run(0, "table verify "+bronze, `shop.a +0 +3 +0 +0 +every offset once; it begins at offset 3`)
	s.run(0, "connector put shop --patch bronze.retention.ms=3600000")
	s.epochs("shop", 2)
	s.insert("shop.a", 4)
	s.awaitRows("silver/shop.a", 4)
	s.run(0, "table verify "+bronze, `shop.a +0 +4 +1 +0 +every offset once; it begins at offset 3`)
	s.run(0, "table why "+table+" --key id=1", "begins in shop.a-0 at offset 3", "m1@", "bronze no longer has", "!DIFFERS", "!rebuild")
	s.run(0, "table why "+table+" --key id=4", "the table matches")
	s.run(2, "table why "+table+" --key id=9", "bronze.retention.ms")

	s.run(1, "table rebuild "+table+" --yes", "would lose 3 rows", "execute-snapshot")
	r := &restClient{base: s.url, http: http.DefaultClient}
	if status, err := r.do(t.Context(), "POST", "/sluice/v1/connectors/shop/rebuild?table=silver/shop.a", nil, nil); status != 400 {
		t.Errorf("a rebuild over REST: %d, %v", status, err)
	}

	s.run(0, "table erase "+table+" --key id=3 --yes", "1 record", "!NOT FOUND")
	s.insert("shop.a", 1)
	s.insert("shop.a", 2)
	s.until("table cat "+table, "shop.a-0-5")
	s.run(0, "table rebuild "+table+" --yes", "3 rows")
	s.run(0, "connector notices shop", "!bronze-expired")

	s.run(0, "connector put shop --patch silver.path=other/a")
	s.until("connector notices shop", "bronze-expired")
}

// An erasure deletes the expired files of bronze if only they have a key, and is refused if not even they have it.
func TestEraseDeletesExpiredFiles(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a")
	s.run(0, "connector create shop topics=shop.a commit.interval.ms=20 bronze.retention.ms=1 silver.filter=after.id<3")
	s.awaitRows("silver/shop.a", 2)
	s.awaitRows("bronze/shop.a", 0)
	s.run(1, "table erase "+s.table("silver/shop.a")+" --key id=9 --yes", "nothing was erased")
	s.run(0, "table erase "+s.table("silver/shop.a")+" --key id=3 --yes", `bronze/shop.a +bronze +0 +[1-9]`)
}
