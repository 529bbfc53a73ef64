package api

import (
	"testing"
)

func TestGoldenOffsets(t *testing.T) {
	t.Parallel()
	one := func(partition, offset string) string {
		return `{"offsets":[{"partition":` + partition + `,"offset":` + offset + `}]}`
	}
	t0 := `{"kafka_topic":"orders","kafka_partition":0}`
	stop := step{do: "PUT /connectors/a/stop", status: 204}
	newWorld(t, nil).run([]step{
		{do: "PATCH /connectors/none/offsets", body: one(t0, "null"), status: 404, want: errorOf(404, "Connector none not found")},
		{do: "POST /connectors", body: create("a"), status: 201},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(t0, `{"kafka_offset":"x"}`),
			status: 400,
			want:   "Offset values for sink connectors need to be integers",
		},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(t0, `{"kafka_offset":5}`),
			status: 400,
			want:   "must be in the STOPPED state before their offsets can be modified",
		},
		{do: "PUT /connectors/a/pause", status: 202},
		{do: "DELETE /connectors/a/offsets", status: 400, want: "'/connectors/a/stop'"},
		stop,
		{
			do:     "PATCH /connectors/a/offsets",
			body:   `{"offsets":[]}`,
			status: 400,
			want:   errorOf(400, "Partitions / offsets need to be provided for an alter offsets request"),
		},
		{do: "PATCH /connectors/a/offsets", body: `{}`, status: 400, want: "need to be provided"},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(t0, `{"kafka_offset":5}`),
			status: 200,
			want:   `={"message":"The offsets for this connector have been altered successfully"}`,
		},
		{do: "PATCH /connectors/a/offsets", body: one(`{"kafka_topic":"orders","kafka_partition":"0"}`, `{"kafka_offset":"6"}`), status: 200},
		{
			do:     "GET /connectors/a/offsets",
			status: 200,
			want:   `={"offsets":[{"partition":{"kafka_partition":0,"kafka_topic":"orders"},"offset":{"kafka_offset":6}}]}`,
		},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one("null", `{"kafka_offset":5}`),
			status: 400,
			want:   "The partition for a sink connector offset cannot be null or missing",
		},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(`{"kafka_topic":"t"}`, `{"kafka_offset":5}`),
			status: 400,
			want:   "must contain the keys 'kafka_topic' and 'kafka_partition'",
		},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(`{"kafka_topic":null,"kafka_partition":0}`, `{"kafka_offset":5}`),
			status: 400,
			want:   "Kafka topic names must be valid strings and may not be null",
		},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(`{"kafka_topic":"t","kafka_partition":null}`, `{"kafka_offset":5}`),
			status: 400,
			want:   "Kafka partitions must be valid numbers and may not be null",
		},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(`{"kafka_topic":"t","kafka_partition":"x"}`, `{"kafka_offset":5}`),
			status: 400,
			want:   "Partition values for sink connectors need to be integers",
		},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(t0, `{"offset":5}`),
			status: 400,
			want:   "The offset for a sink connector should either be null or contain the key 'kafka_offset'",
		},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(t0, `{"kafka_offset":"not a number"}`),
			status: 400,
			want:   "Offset values for sink connectors need to be integers",
		},
		{do: "PATCH /connectors/a/offsets", body: one(t0, `{"kafka_offset":1.5}`), status: 400, want: "need to be integers"},
		{do: "PATCH /connectors/a/offsets", body: one(t0, `{"kafka_offset":-5}`), status: 400, want: "negative"},
		{do: "PATCH /connectors/a/offsets", body: `{"offsets":{}}`, status: 400, want: errorOf(400, "Unexpected JSON object in offsets")},
		{do: "PATCH /connectors/a/offsets", body: `{"offsets":[1]}`, status: 400, want: errorOf(400, "Unexpected JSON number in offsets.0")},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(`"x"`, `{"kafka_offset":5}`),
			status: 400,
			want:   errorOf(400, "Unexpected JSON string in partition"),
		},
		{do: "PATCH /connectors/a/offsets", body: one(t0, `5`), status: 400, want: errorOf(400, "Unexpected JSON number in offset")},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(`{"kafka_topic":"orders","kafka_partition":9}`, `{"kafka_offset":5}`),
			status: 400,
			want:   "no partition 9",
		},
		{
			do:     "PATCH /connectors/a/offsets",
			body:   one(t0, `{"kafka_offset":50}`),
			status: 400,
			want:   "is 100 and cannot go back to 50\nsluice table rebuild", // the fake lake answers as for a direct source
			before: func(w *world) { w.lake.fill("a", "orders", 0, 100) },
		},
		{do: "PATCH /connectors/a/offsets", body: one(t0, `null`), status: 400, want: "sluice table rebuild"},
		{do: "DELETE /connectors/a/offsets", status: 400, want: "sluice table rebuild"},
		{do: "PATCH /connectors/a/offsets", body: one(t0, `{"kafka_offset":150}`), status: 200},
		{do: "POST /connectors", body: create("b", "topics", "payments"), status: 201},
		{do: "PUT /connectors/b/stop", status: 204},
		{do: "DELETE /connectors/b/offsets", status: 200, want: `={"message":"The offsets for this connector have been reset successfully"}`},
		{do: "DELETE /connectors/b/offsets", status: 200},
	})
}
