"""deltars.py LAKE BROKER TOPIC EVENTS BATCH: the usual pipeline of a Kafka consumer, Polars and delta-rs."""
import json
import sys
import time

import polars as pl
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, TopicPartition
from deltalake import DeltaTable, write_deltalake

ROW = pl.Struct({
    "id": pl.Int64, "customer_id": pl.Int64, "status": pl.String, "total": pl.String, "currency": pl.String,
    "placed_at": pl.Int64, "updated_at": pl.Int64, "note": pl.String,
})
EVENT = pl.Struct({"before": ROW, "after": ROW, "op": pl.String, "source": pl.Struct({"lsn": pl.Int64, "ts_ms": pl.Int64})})


def newest(records: pl.DataFrame) -> pl.DataFrame:
    """Return the newest change of each key."""
    events = records.select(pl.col("value").str.json_decode(EVENT)).unnest("value")
    rows = events.select(pl.coalesce("after", "before").alias("row"), "op", "source").unnest("row", "source")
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
        write_deltalake(lake + "/bronze", records, mode="append")
        merge(lake + "/silver", newest(records))
        done += len(records)
        commits += 1

    seconds, cpu = time.perf_counter() - began, time.process_time() - used
    consumer.close()
    rows = pl.scan_delta(lake + "/silver").select(pl.len()).collect().item()
    print(json.dumps({"Events": done, "Seconds": seconds, "CPU": cpu, "Commits": commits, "Merges": commits, "Rows": rows}))


main(*sys.argv[1:4], int(sys.argv[4]), int(sys.argv[5]))
