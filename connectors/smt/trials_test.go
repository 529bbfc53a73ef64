package smt_test

import "strings"

// sample is a value with its Connect type. Without a type it has no schema.
type sample struct{ typ, value string }

// on returns the trial of a record whose field v is the sample. config is pairs of key and value.
func (s sample) on(class string, config ...string) trial {
	x := trial{Type: class, Config: map[string]string{}, Topic: "t", Schemas: "false"}
	for i := 0; i < len(config); i += 2 {
		x.Config[config[i]] = config[i+1]
	}

	value := `{"id":1,"v":` + s.value + `}`
	if s.typ != "" {
		x.Schemas, value = "true", `{"schema":{"type":"struct","fields":[{"type":"int32","field":"id"},{"field":"v","optional":true,`+
			s.typ+`}]},"payload":`+value+`}`
	}
	x.Value = &value
	return x
}

const (
	logical       = `"name":"org.apache.kafka.connect.data.`
	dateType      = `"type":"int32",` + logical + `Date"`
	timeType      = `"type":"int32",` + logical + `Time"`
	timestampType = `"type":"int64",` + logical + `Timestamp"`
)

func conversionTrials() (out []trial) {
	for _, s := range []sample{{"", "300"}, {"", "-1.9"}, {"", "1e10"}, {"", "0.00001"}, {"", "true"}, {"", `"12"`},
		{"", `"1.5"`}, {"", `"TRUE"`},
		{"", "null"}, {`"type":"float"`, "0.1"}, {`"type":"int64"`, "5000000000"}, {`"type":"string"`, `"300"`}, {`"type":"bytes"`, `"AQI="`},
		{`"type":"bytes",` + logical + `Decimal","parameters":{"scale":"2"}`, `"+y4="`}, {dateType, "20000"}, {timeType, "3723004"},
		{timestampType, "1766300000123"}, {`"type":"array","items":{"type":"int32"}`, "[1]"}} {
		for to := range strings.FieldsSeq("int8 int32 int64 float32 float64 boolean string") {
			x := s.on("Cast$Value", "spec", "v:"+to)
			x.Lenient = strings.Contains(s.typ, logical) // Java casts times only to some types
			out = append(out, x)
		}
	}

	for _, spec := range []string{"v:decimal", "v", "absent:string", "v : INT16 , id:string"} {
		out = append(out, sample{"", "7"}.on("Cast$Value", "spec", spec))
	}

	convert := func(s sample, target string, more ...string) {
		out = append(out, s.on("TimestampConverter$Value", append([]string{"field", "v", "target.type", target}, more...)...))
	}
	const plain = "yyyy-MM-dd HH:mm:ss"
	for _, s := range []sample{{`"type":"int64"`, "1766300000123"}, {`"type":"int64"`, "-1500"}, {`"type":"string"`, `"2024-02-03 04:05:06"`},
		{dateType, "20000"}, {timeType, "3723004"}, {timestampType, "1766300000123"}, {`"type":"int64"`, "null"}, {`"type":"double"`, "1.5"}} {
		for target := range strings.FieldsSeq("string unix Date Time Timestamp") {
			convert(s, target, "format", plain)
		}
	}

	for unit := range strings.FieldsSeq("seconds milliseconds microseconds nanoseconds") {
		convert(sample{"", "1766300001"}, "Timestamp", "unix.precision", unit)
		convert(sample{timestampType, "1766300000123"}, "unix", "unix.precision", unit)
	}

	for _, c := range [][2]string{{plain, "2024-13-32 25:00:00 and more"}, {plain, "2024-2-3 4:5:6"}, {plain, "2024-02-03"}, {"", "2024"},
		{"yyyyMMddHHmmssSSS", "20240203040506789"}, {"yyyy-MM-dd'T'HH:mm:ss.SSSXXX", "2024-02-03T04:05:06.789+05:30"},
		{"yyyy-MM-dd'T'HH:mm:ssX", "2024-02-03T04:05:06Z"}, {"yyyy-MM-dd'T'HH:mm:ss.SSSSSS'Z'", "2024-02-03T04:05:06.123456Z"},
		{"EEE, d MMM yyyy HH:mm:ss Z", "Sat, 3 Feb 2024 04:05:06 -0800"}, {"MM/dd/yy hh:mm a", "02/03/24 12:05 AM"},
		{"MMMM d, yyyy h 'o''clock' a z", "february 3, 2024 4 o'clock PM GMT"}, {"yyyy.DDD kk K", "2024.060 24 0"}, {"yyyy-qq", "2024-01"},
		{"yyyy 'open", "2024"}} {
		convert(sample{"", `"` + c[1] + `"`}, "Timestamp", "format", c[0])
		convert(sample{"", "1766340000023"}, "string", "format", c[0])
	}

	return out
}

func nestingTrials() (out []trial) {
	const inner = `"type":"struct","fields":[{"type":"int32","optional":true,"field":"a"},{"type":"struct","optional":true,"field":"b",` +
		`"fields":[{"type":"string","optional":true,"field":"c"},{"field":"d","optional":true,` + dateType + `}]},` +
		`{"type":"array","optional":true,"items":{"type":"int32"},"field":"list"}]`
	const value = `{"a":1,"b":{"c":"x","d":20000},"list":[1,2]}`
	for _, s := range []sample{{"", value}, {"", `{"a":null,"b":{}}`}, {"", "null"}, {inner, value}, {inner, `{"a":1,"b":null,"list":null}`},
		{inner, "null"}} {
		out = append(out, s.on("Flatten$Value"), s.on("Flatten$Value", "delimiter", "_"), s.on("ExtractField$Value", "field", "v"),
			s.on("ValueToKey", "fields", "id"))
	}

	for _, s := range []sample{{"", value}, {inner, value}} {
		out = append(out, s.on("ExtractField$Value", "field", "v.b", "field.syntax.version", "V2"),
			s.on("ExtractField$Value", "field", "`v`.b", "field.syntax.version", "V2"), s.on("ValueToKey"))
	}
	typed := sample{`"type":"string"`, `"x"`}
	return append(out, typed.on("ValueToKey", "fields", "v,id"), typed.on("ValueToKey", "fields", "absent"),
		typed.on("ExtractField$Value", "field", "absent"))
}
