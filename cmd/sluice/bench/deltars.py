"""deltars.py LAKE BROKER TOPIC EVENTS BATCH [FORM COLUMNS]: the usual pipeline of a Kafka consumer, Polars and delta-rs.

FORM and COLUMNS are the JSON of an ordertable.Form and of its columns. Without them, the topic has the narrow table.
"""
import json
import sys
import time
from pathlib import Path

import polars as pl
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, TopicPartition
from deltalake import DeltaTable, write_deltalake

NARROW = pl.Struct({
    "id": pl.Int64, "customer_id": pl.Int64, "status": pl.String, "total": pl.String, "currency": pl.String,
    "placed_at": pl.Int64, "updated_at": pl.Int64, "note": pl.String,
})
FORM = json.loads(sys.argv[6]) if sys.argv[6:] else {"Envelope": "postgres"}
ATTRIBUTES = pl.Struct({"gift": pl.Boolean, "source": pl.String, "visits": pl.Int64})
DATE = pl.Struct({"$date": pl.Int64})
TYPES = {"integer": pl.Int64, "double": pl.Float64} | {
    "plain": {"decimal": pl.Float64, "object": ATTRIBUTES},
    "mongodb": {"decimal": pl.Struct({"$numberDecimal": pl.String}), "time": DATE, "date": DATE, "object": ATTRIBUTES},
}.get(FORM["Envelope"], {"time": pl.Int64, "date": pl.Int64})
ROW = pl.Struct({c["Name"]: TYPES.get(c["Type"], pl.String) for c in json.loads(sys.argv[7])}) if sys.argv[6:] else NARROW
EVENT = pl.Struct({"before": ROW, "after": ROW, "op": pl.String, "source": pl.Struct({"lsn": pl.Int64, "ts_ms": pl.Int64})})


def decode(records: pl.DataFrame, fields: pl.Struct) -> pl.DataFrame:
    """Return the fields of the records' values."""
    if FORM.get("Encoding") == "json-schema":
        return records.select(pl.col("value").str.json_decode(pl.Struct({"payload": fields}))).unnest("value").unnest("payload")
    return records.select(pl.col("value").str.json_decode(fields)).unnest("value")


def newest(records: pl.DataFrame) -> pl.DataFrame:
    """Return the newest change of each key."""
    if FORM["Envelope"] == "flat":
        rows = decode(records, pl.Struct(dict(ROW) | {"__op": pl.String, "__lsn": pl.Int64})).rename({"__op": "op", "__lsn": "lsn"})
    elif FORM["Envelope"] == "mongodb":
        events = decode(records, pl.Struct({"after": pl.String, "op": pl.String}))
        rows = events.with_columns(pl.col("after").str.json_decode(ROW)).unnest("after")
        scalars = [pl.col(name).struct[0].alias(name) for name, kind in ROW if kind.is_nested() and kind != ATTRIBUTES]
        rows = rows.with_columns(*scalars, id=records["key"], lsn=records["offset"])
    else:
        rows = decode(records, EVENT).select(pl.coalesce("after", "before").alias("row"), "op", "source").unnest("row", "source")
    return rows.sort("lsn").unique("id", keep="last")


def merge(path: str, changes: pl.DataFrame) -> None:
    """Apply changes to silver, unless it has newer ones."""
    if not DeltaTable.is_deltatable(path):
        write_deltalake(path, changes.filter(pl.col("op") != "d"))
        return
    (
        DeltaTable(path).merge(changes, "t.id = s.id", source_alias="s", target_alias="t")
        .when_matched_delete("s.op = 'd' AND s.lsn > t.lsn")
        .when_matched_update_all("s.lsn > t.lsn")
        .when_not_matched_insert_all("s.op != 'd'")
        .execute()
    )


def read(consumer: Consumer, count: int) -> pl.DataFrame:
    """Return the next records."""
    messages = consumer.consume(count, timeout=60)
    if not messages:
        raise TimeoutError("the broker has sent no records for a minute")
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
    return pl.DataFrame({
        "partition": [m.partition() for m in messages],
        "offset": [m.offset() for m in messages],
        "key": [m.key() for m in messages],
        "value": [m.value() for m in messages],
    }).cast({"partition": pl.Int32, "key": pl.String, "value": pl.String})


def peak_memory() -> int:
    """Return the most bytes that were resident, or 0 outside of Linux. There, getrusage also counts the memory of the parent."""
    status = Path("/proc/self/status")
    return int(status.read_text().split("VmHWM:")[1].split()[0]) << 10 if status.exists() else 0


def main(lake: str, broker: str, topic: str, events: int, batch: int) -> None:
    # By default, librdkafka pauses for a second whenever its queue is full.
    consumer = Consumer({
        "bootstrap.servers": broker, "group.id": "delta-rs", "enable.auto.commit": False, "enable.metrics.push": False,
        "fetch.queue.backoff.ms": 10,
    })
    partitions = consumer.list_topics(topic, timeout=60).topics[topic].partitions
    began, used = time.perf_counter(), time.process_time()
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in partitions])

    done, commits = 0, 0
    while done < events:
        records = read(consumer, min(batch, events - done))
        if excluded := FORM.get("Excluded"):
            records = records.with_columns(pl.col("value").str.replace_all(f'"{excluded}":"[^"]*"', f'"{excluded}":null'))
        if not FORM.get("WithoutBronze"):
            write_deltalake(lake + "/bronze", records, mode="append")
        if FORM["Envelope"] == "plain":
            write_deltalake(lake + "/silver", decode(records, ROW), mode="append")
        else:
            merge(lake + "/silver", newest(records))
        done += len(records)
        commits += 1

    seconds, cpu = time.perf_counter() - began, time.process_time() - used
    consumer.close()
    rows = pl.scan_delta(lake + "/silver").select(pl.len()).collect().item()
    figures = {"Events": done, "Seconds": seconds, "CPU": cpu, "Commits": commits, "Merges": commits, "Rows": rows, "Peak": peak_memory()}
    print(json.dumps(figures))


main(*sys.argv[1:4], int(sys.argv[4]), int(sys.argv[5]))
